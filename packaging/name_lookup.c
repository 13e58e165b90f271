/* Linked into the static program. A static glibc loads the modules that /etc/nsswitch.conf names, and crashes in some, such as systemd's
 * myhostname. Since version 2.34 it has the two sources below built in, so with these it loads nothing. */
#include <nss.h>
#include <stdlib.h>

__attribute__((constructor)) static void use_built_in_sources(void) {
    if (__nss_configure_lookup("hosts", "files dns") != 0) abort();
}
