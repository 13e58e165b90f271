//! A real S3 server, SeaweedFS, with one bucket. Tests reach its objects by curl, as a user would.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;
use test_kit::Wait;

use crate::process::{Process, is_there, output_of};

/// The bucket, which is empty at the start.
pub const BUCKET: &str = "backups";
/// The ID of the only access key.
pub const ACCESS_KEY: &str = "test-key";
/// Its secret.
pub const SECRET_KEY: &str = "test/secret+of+the+key";
/// A public key of age, for tests only.
pub const RECIPIENT: &str = "age1tpq9yq9p228atk27h5kdzphq0szuea5u597ndtvfhwpdy74thyps3c9mun";
/// Its secret key.
pub const IDENTITY: &str = "AGE-SECRET-KEY-16VDMMPJ6F6ENYPKP6KZ3GMRW7F45ZJ2L9JAT740X4FC5NDFZ274S2ZMSPX";

/// The servers in the one process. Each has a port for HTTP and one for gRPC.
const SERVERS: [&str; 4] = ["master", "volume", "filer", "s3"];

/// Without telemetry, and with small volumes that work on a disk that is nearly full.
const FLAGS: &str = "-ip=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=40 -volume.minFreeSpace=64MiB \
                     -dir=data -s3 -s3.config=s3.json -s3.port.iceberg=0 -filer.localSocket=filer.sock -s3.localSocket=s3.sock";

/// The server. It is killed when this value is dropped.
pub struct S3Server {
    process: Option<Process>,
    launcher: Vec<String>,
    flags: Vec<String>,
    /// The files that it leaves outside its folder.
    sockets: Vec<PathBuf>,
    endpoint: String,
    authority: Option<PathBuf>,
    folder: TempDir,
}

impl S3Server {
    /// Starts it on the loopback interface.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start() -> anyhow::Result<S3Server> {
        S3Server::create("127.0.0.1", &[], None)
    }

    /// Starts it with S3 at this IP address. The server and curl run behind the words of `launcher`, such as `ip netns exec NAME`.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start_at(host: &str, launcher: &[&str]) -> anyhow::Result<S3Server> {
        S3Server::create(host, launcher, None)
    }

    /// Starts it with HTTPS, and the files that [`certificates`](crate::certificates::certificates) made in this folder.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start_with_tls(certificates: &Path) -> anyhow::Result<S3Server> {
        S3Server::create("127.0.0.1", &[], Some(certificates))
    }

    fn create(host: &str, launcher: &[&str], certificates: Option<&Path>) -> anyhow::Result<S3Server> {
        let folder = tempfile::tempdir()?;
        let port = || test_kit::free_address().replace("127.0.0.1:", "");
        let mut flags: Vec<String> = FLAGS.split_whitespace().map(str::to_owned).collect();
        flags.push(format!("-s3.ip.bind={host}"));
        let mut endpoint = String::new();
        let mut sockets = Vec::new();
        for server in SERVERS {
            let http = port();
            let grpc = port();
            sockets.push(std::env::temp_dir().join(format!("seaweedfs-{server}-grpc-{grpc}.sock")));
            flags.extend([format!("-{server}.port={http}"), format!("-{server}.port.grpc={grpc}")]);
            endpoint = format!("{}://{host}:{http}", if certificates.is_some() { "https" } else { "http" });
        }
        if let Some(folder) = certificates.map(Path::display) {
            flags.extend([format!("-s3.cert.file={folder}/server.crt"), format!("-s3.key.file={folder}/server.key")]);
        }
        let key = json!({ "accessKey": ACCESS_KEY, "secretKey": SECRET_KEY });
        let user = json!({ "name": "test", "credentials": [key], "actions": ["Admin", "Read", "Write", "List"] });
        fs::write(folder.path().join("s3.json"), json!({ "identities": [user] }).to_string())?;
        fs::create_dir(folder.path().join("data"))?;
        let launcher = launcher.iter().map(|&word| word.to_owned()).collect();
        let authority = certificates.map(|folder| folder.join("ca.crt"));
        let mut server = S3Server { process: None, launcher, flags, sockets, endpoint, authority, folder };
        let keys = format!("[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n");
        fs::write(server.credentials_file(), keys)?;
        server.restart()?;
        Ok(server)
    }

    /// Its URL, for `backup.s3_endpoint`.
    #[must_use]
    pub fn endpoint(&self) -> String {
        self.endpoint.clone()
    }

    /// A file with the access key, for `backup.s3_credentials`.
    #[must_use]
    pub fn credentials_file(&self) -> PathBuf {
        self.folder.path().join("credentials")
    }

    /// The whole keys of all objects that begin with `prefix`, in order.
    ///
    /// # Errors
    /// Fails if the server does.
    pub fn names(&self, prefix: &str) -> anyhow::Result<Vec<String>> {
        let mut names = Vec::<String>::new();
        loop {
            // curl signs the query as it stands, so it must be sorted and encoded.
            let [after, prefix] = [names.last().map_or("", String::as_str), prefix].map(|key| key.replace('/', "%2F"));
            let page = self.curl(&format!("?list-type=2&prefix={prefix}&start-after={after}"), &[])?;
            names.extend(page.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned())));
            if !page.contains("<IsTruncated>true") {
                names.sort_unstable();
                return Ok(names);
            }
        }
    }

    /// The content of an object.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn get(&self, key: &str) -> anyhow::Result<Vec<u8>> {
        let file = tempfile::NamedTempFile::new()?;
        self.curl(&format!("/{key}"), &["--output", &file.path().to_string_lossy()])?;
        Ok(fs::read(&file)?)
    }

    /// Creates or replaces an object.
    ///
    /// # Errors
    /// Fails if the server does.
    pub fn put(&self, key: &str, content: &[u8]) -> anyhow::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        fs::write(&file, content)?;
        self.curl(&format!("/{key}"), &["--upload-file", &file.path().to_string_lossy()]).map(drop)
    }

    /// Deletes an object.
    ///
    /// # Errors
    /// Fails if the server does.
    pub fn delete(&self, key: &str) -> anyhow::Result<()> {
        self.curl(&format!("/{key}"), &["--request", "DELETE"]).map(drop)
    }

    /// Stops its process with SIGSTOP. Connections are still accepted, and then hang.
    ///
    /// # Panics
    /// If it was killed.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Continues its process.
    ///
    /// # Panics
    /// If it was killed.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Kills it with SIGKILL, and waits until it is gone.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Kills it if it runs, starts it from its files, and waits until it stores objects.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        self.kill();
        let program = crate::chosen_tool("CONCLAVE_WEED", "seaweedfs/bin/weed");
        let log = self.folder.path().join("log");
        let mut command = self.command(&program);
        // It takes keys from the variables of AWS too, and files from the home folder.
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).env("HOME", self.folder.path());
        // A bucket would get seven volumes, and writes wait 15 s for the later ones.
        command.env("WEED_MASTER_VOLUME_GROWTH_COPY_1", "1");
        command
            .args(["-logtostderr", "server"])
            .args(&self.flags)
            .current_dir(&self.folder)
            .stderr(File::create(&log)?);
        let number = self.process.insert(Process::start("SeaweedFS", &mut command)?).number();
        let stores = || {
            self.curl("", &["--head"]).or_else(|_| self.curl("", &["--request", "PUT"]))?;
            self.put("trial", &[0; 4096]).and_then(|()| self.delete("trial"))
        };
        let started = Wait::new("the start of SeaweedFS")
            .until(|| if is_there(number)? { stores().map(|()| true) } else { Ok(false) });
        let started = started.and_then(|runs| runs.then_some(()).context("SeaweedFS has exited"));
        started.with_context(|| fs::read_to_string(&log).unwrap_or_default())
    }

    fn signal(&self, signal: Signal) {
        self.process.as_ref().expect("the server runs").signal(signal).expect("a child takes signals");
    }

    fn command(&self, program: &Path) -> Command {
        let Some((first, others)) = self.launcher.split_first() else { return Command::new(program) };
        let mut command = Command::new(first);
        command.args(others).arg(program);
        command
    }

    /// A signed request for what follows the bucket in a URL.
    fn curl(&self, target: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let mut curl = self.command(Path::new("curl"));
        curl.args([
            "--silent",
            "--show-error",
            "--fail-with-body",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
        ]);
        curl.args([
            "--user",
            &format!("{ACCESS_KEY}:{SECRET_KEY}"),
            "--header",
            "x-amz-content-sha256: UNSIGNED-PAYLOAD",
        ]);
        curl.args(self.authority.iter().flat_map(|file| [Path::new("--cacert"), file]));
        output_of(curl.args(arguments).arg(format!("{}/{BUCKET}{target}", self.endpoint)), "")
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.kill();
        for socket in &self.sockets {
            // A server that did not start has none.
            let _ = fs::remove_file(socket);
        }
    }
}
