"""Holds a file so that whoever opens it waits, as on a file server that is down: python hold.py FILE

Prints "held", and "somebody waits" when somebody does. The system lets them wait for 45 seconds at most. A line on standard
input ends it.
"""

import fcntl
import os
import signal
import sys

signal.signal(signal.SIGIO, lambda *_: print("somebody waits", flush=True))
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT, 0o600)
fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
print("held", flush=True)
sys.stdin.readline()
