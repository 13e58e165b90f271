//! Kerberos with MIT's KDC on loopback. The Java client logs in without mutual authentication, and kazoo with it.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use conclave_e2e::clients::zkcli_with;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{Process, output_of};
use conclave_e2e::{free_addresses, python, scripts};
use tempfile::TempDir;
use test_kit::wait_until;

const SERVICE: &str = "zookeeper/127.0.0.1";

/// The realm EXAMPLE.TEST, with all its files in one folder.
struct Realm {
    folder: TempDir,
    /// The unpacked Debian packages.
    packages: PathBuf,
}

impl Realm {
    fn start() -> (Realm, Process) {
        let packages = conclave_e2e::tool("debian/kerberos/usr");
        let realm = Realm { folder: tempfile::tempdir().unwrap(), packages };
        let [address] = free_addresses();
        let folder = realm.folder.path().display();
        let libraries = realm.libraries(".");
        let configuration = format!(
            "[libdefaults]\ndefault_realm = EXAMPLE.TEST\nudp_preference_limit = 1\ndns_lookup_kdc = false\ndns_lookup_realm = false\n\
             dns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = \"\"\n\
             [realms]\nEXAMPLE.TEST = {{\nkdc = {address}\nkdc_listen = 127.0.0.1:0\nkdc_tcp_listen = {address}\n\
             database_name = {folder}/database\nkey_stash_file = {folder}/stash\n}}\n\
             [dbmodules]\ndb_module_dir = {}/krb5/plugins/kdb\n[logging]\ndefault = FILE:{folder}/kdc.log\n",
            libraries.display()
        );
        fs::write(realm.file("krb5.conf"), configuration).unwrap();
        output_of(realm.tool("kdb5_util").args(["create", "-s", "-P", "test"]), "").unwrap();
        for (principal, keytab) in [(SERVICE, "service"), ("hbase/a", "a"), ("hbase/b", "b"), ("solr", "solr")] {
            output_of(realm.tool("kadmin.local").args(["addprinc", "-nokey", principal]), "").unwrap();
            realm.new_key(principal, keytab, "aes256-cts-hmac-sha1-96");
        }
        let kdc = Process::start("krb5kdc", realm.tool("krb5kdc").arg("-n")).unwrap();
        wait_until("the KDC's port", || TcpStream::connect(&address).is_ok());
        (realm, kdc)
    }

    fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Debian has libraries below `/usr` and below `/`.
    fn libraries(&self, below: &str) -> PathBuf {
        self.packages.join(format!("{below}/lib/{}-linux-gnu", std::env::consts::ARCH))
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        let configuration = self.file("krb5.conf");
        let libraries = std::env::join_paths([self.libraries("."), self.libraries("..")]).unwrap();
        command
            .env("LD_LIBRARY_PATH", libraries)
            .env("KRB5_CONFIG", &configuration)
            .env("KRB5_KDC_PROFILE", configuration);
        command.env("KRB5CCNAME", "MEMORY:").env("KRB5RCACHETYPE", "none");
        command
    }

    fn tool(&self, name: &str) -> Command {
        self.command(&self.packages.join("sbin").join(name))
    }

    /// Gives the principal its next key version, and appends that key to a keytab.
    fn new_key(&self, principal: &str, keytab: &str, encryption_type: &str) {
        let arguments = ["ktadd", "-k", &self.file(keytab), "-e", encryption_type, principal];
        output_of(self.tool("kadmin.local").args(arguments), "").unwrap();
    }

    /// The output of zkCli.sh as `hbase/a`.
    fn java(&self, server: &str, commands: &[&str]) -> String {
        let jaas = self.file("jaas.conf");
        let module = "com.sun.security.auth.module.Krb5LoginModule";
        let options = format!("useKeyTab=true keyTab=\"{}\" principal=\"hbase/a\"", self.file("a"));
        fs::write(&jaas, format!("Client {{ {module} required {options}; }};\n")).unwrap();
        let flags = format!(
            "-Djava.security.auth.login.config={jaas} -Djava.security.krb5.conf={} -Dzookeeper.server.principal={SERVICE}",
            self.file("krb5.conf")
        );
        zkcli_with(server, commands, &flags).unwrap()
    }

    /// The result of a read of `/hbase` by kazoo, with a new ticket.
    fn kazoo(&self, server: &str, keytab: &str) -> String {
        let mut command = self.command(&python());
        command
            .env("PYTHONPATH", self.packages.join("lib/python3/dist-packages"))
            .env("KRB5_CLIENT_KTNAME", self.file(keytab));
        output_of(command.arg(scripts().join("kazoo_kerberos.py")).args([server, "/hbase"]), "")
            .unwrap()
            .trim()
            .to_owned()
    }
}

#[test]
fn real_clients_log_in_by_kerberos_while_the_service_gets_new_keys() {
    let (realm, _kdc) = Realm::start();
    let settings = [
        &format!("zookeeper.kerberos_keytab_file={}", realm.file("service")),
        &format!("audit.file={}", realm.file("audit")),
        "zookeeper.kerberos_remove_host=true",
        "zookeeper.kerberos_remove_realm=true",
    ];
    let ensemble = Ensemble::start_with(1, &settings).unwrap();
    let member = &ensemble.members()[0];
    let server = &member.zookeeper;
    let printed = realm.java(server, &["create /hbase regions auth::cdrwa", "getAcl /hbase"]);
    assert!(printed.contains("'sasl,'hbase\n"), "{printed}");
    assert_eq!(["b", "solr"].map(|keytab| realm.kazoo(server, keytab)), ["regions", "NoAuthError"]);

    for (encryption_type, error) in [
        ("aes256-cts-hmac-sha1-96", "(kvno 2, aes256-cts-hmac-sha1-96)"),
        ("aes256-cts-hmac-sha384-192", "unsupported encryption type aes256-cts-hmac-sha384-192"),
    ] {
        realm.new_key(SERVICE, "elsewhere", encryption_type);
        assert_eq!(realm.kazoo(server, "b"), "AuthFailedError");
        wait_until(error, || member.log().contains(error));
    }

    realm.new_key(SERVICE, "service", "aes128-cts-hmac-sha1-96");
    wait_until("a login with the new key", || realm.kazoo(server, "b") == "regions");
    let printed = realm.java(server, &["get /hbase"]);
    assert!(printed.contains("regions"), "{printed}");
    ensemble.stop().unwrap();
    let audit = fs::read_to_string(realm.file("audit")).unwrap();
    for parts in [["\"login\"", "\"sasl:hbase\"", "\"ok\""], ["\"login\"", "\"zookeeper\"", "\"denied\""]] {
        assert!(
            audit.lines().any(|line| parts.iter().all(|part| line.contains(part))),
            "{parts:?} is missing in:\n{audit}"
        );
    }
}
