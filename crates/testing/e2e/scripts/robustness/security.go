// TLS and users for the secure rounds.
//
// etcd's recording client has no settings for a certificate or a login. So each user has a proxy for each member, on loopback.
// The proxy adds TLS and the user's certificate, and passes all bytes on unchanged.

package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

type user struct {
	name string
	// The port of its proxy for the first member.
	firstPort int
}

var (
	rootUser        = user{"root", 3000}
	applicationUser = user{"app", 4000}
)

func (u user) proxy(member int) string { return fmt.Sprintf("127.0.0.1:%d", u.firstPort+member) }

// ZooKeeper's port stays without TLS.
func tlsSettings(member int) []string {
	lines := []string{"peers.tls_authorities = 'members-ca.pem'", "etcd.tls_client_authorities = 'clients-ca.pem'"}
	for _, section := range []string{"peers", "etcd"} {
		lines = append(lines, fmt.Sprintf("%s.tls_certificate = '%s.pem'", section, name(member)), fmt.Sprintf("%s.tls_key = '%s.key'", section, name(member)))
	}
	return lines
}

// setUpTLS writes the certificates, and starts the proxies.
func setUpTLS() {
	membersCA := issue("members-ca", nil)
	for _, member := range everyMember {
		issue(name(member), membersCA, net.ParseIP(host(member)))
	}

	trusted := x509.NewCertPool()
	trusted.AddCert(membersCA.Leaf)
	clientsCA := issue("clients-ca", nil)
	for _, u := range []user{rootUser, applicationUser} {
		config := &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{*issue(u.name, clientsCA)}, NextProtos: []string{"h2"}}
		for _, member := range everyMember {
			startProxy(u.proxy(member), host(member)+":"+etcdPort, config)
		}
	}
}

// issue writes a certificate and its key. Without an issuer, it is that of a CA.
func issue(commonName string, issuer *tls.Certificate, addresses ...net.IP) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	need(err, "a key")
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: commonName},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().AddDate(1, 0, 0),
		IPAddresses:           addresses,
		BasicConstraintsValid: true,
		IsCA:                  issuer == nil,
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}

	certificate, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	need(err, "a certificate")
	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	need(err, "a key")
	need(os.WriteFile(commonName+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600), "a certificate")
	need(os.WriteFile(commonName+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}), 0o600), "a key")

	issued, err := tls.LoadX509KeyPair(commonName+".pem", commonName+".key")
	need(err, "a certificate")
	return &issued
}

func startProxy(address, target string, config *tls.Config) {
	listener, err := net.Listen("tcp", address)
	need(err, "a proxy")
	go func() {
		for {
			connection, err := listener.Accept()
			need(err, "a proxy")
			go forward(connection, target, config)
		}
	}()
}

// forward closes both connections when one of them ends or fails.
func forward(client net.Conn, target string, config *tls.Config) {
	defer client.Close()
	member, err := tls.Dial("tcp", target, config)
	if err != nil {
		return
	}

	go func() {
		defer member.Close()
		_, _ = io.Copy(member, client)
	}()
	_, _ = io.Copy(client, member)
}

// enableUsers gives the application's user all keys, and no further right.
func (c *cluster) enableUsers() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	admin := c.admins[0]
	check := func(_ any, err error) { need(err, "the users") }

	for _, u := range []user{rootUser, applicationUser} {
		check(admin.RoleAdd(ctx, u.name))
		check(admin.UserAddWithOptions(ctx, u.name, "", &clientv3.UserAddOptions{NoPassword: true}))
		check(admin.UserGrantRole(ctx, u.name, u.name))
	}
	check(admin.RoleGrantPermission(ctx, applicationUser.name, "\x00", "\x00", clientv3.PermissionType(clientv3.PermReadWrite)))
	check(admin.AuthEnable(ctx))
	c.awaitService(everyMember...)

	application := connect(c.endpoint(applicationUser, 0))
	defer application.Close()
	if _, err := application.UserList(ctx); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		fail("the user %s lists the users, and gets: %v", applicationUser.name, err)
	}
}
