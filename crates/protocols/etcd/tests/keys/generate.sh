#!/bin/sh
# Writes the keys for the tests of tokens, in each form that OpenSSL gives them. They protect nothing.
set -eu
cd "$(dirname "$0")"
openssl genrsa -out rsa.key 2048
openssl rsa -in rsa.key -RSAPublicKey_out -out rsa.pkcs1
for curve in prime256v1 secp384r1 secp521r1; do
    openssl ecparam -name "$curve" -genkey -out "$curve.key"
done
openssl genpkey -algorithm ed25519 -out ed25519.key
for key in *.key; do
    openssl pkey -in "$key" -pubout -out "${key%.key}.pub"
    openssl pkcs8 -topk8 -nocrypt -in "$key" -out "${key%.key}.pkcs8"
    openssl req -x509 -subj /CN=tokens -days 36500 -key "$key" -out "${key%.key}.crt"
done
