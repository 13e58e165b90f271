//! `conclave import nacos`, with a member as the source.

use conclave_nacos::FRONT_END;
use frontend::{CommandAction, Scratch};

use crate::Member;

/// Runs the command, and returns the number of instance rows with the report.
pub(crate) async fn import(address: &str, options: &[&str]) -> Result<(u64, String), String> {
    let line: Vec<String> = ["nacos", address].iter().chain(options).map(|word| (*word).to_owned()).collect();
    let run = move || {
        let command =
            (FRONT_END.commands)().into_iter().find(|command| command.description.get_name() == "nacos").unwrap();
        let CommandAction::ImportRows(read) = command.action else { panic!("the command is no import") };
        let protocols = [(registry::SHARED.protocol)(), FRONT_END.default_protocol()];
        let folder = tempfile::tempdir().unwrap();
        let arguments = command.description.try_get_matches_from(line).unwrap();
        let (rows, report) =
            read(&arguments, &protocols, &Scratch::new(folder.path())).map_err(|error| error.to_string())?;
        rows.write(|_| Ok(())).unwrap();
        Ok((rows.count(registry::INSTANCES), report))
    };
    tokio::task::spawn_blocking(run).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_reads_all_pages_and_only_persistent_instances_through_both_apis() {
    let member = Member::alone(&[("nacos.authentication", "true")]).await;
    member.http("POST", "/nacos/v1/auth/users/admin", &[("password", "secret")]).await;
    let configs = (0..45).map(|number| format!("cs/configs?tenant=dev&group=G&dataId=c{number}&content=one"));
    let others = [
        "console/namespaces?customNamespaceId=dev&namespaceName=dev",
        "cs/configs?group=G&dataId=in-public&content=one",
        "cs/configs?tenant=unlisted&group=G&dataId=a&content=one",
        "ns/instance?serviceName=store&groupName=G&ip=127.0.0.1&port=PORT&ephemeral=false&enabled=false",
        "ns/instance?serviceName=web&ip=127.0.0.1&port=PORT&metadata=preserved.ip.delete.timeout%3D3600000",
    ];
    // The member checks the persistent instance, so that is its own port.
    let port = member.address.rsplit_once(':').unwrap().1;
    for path in configs.chain(others.map(|path| path.replace("PORT", port))) {
        let login = [("username", "nacos"), ("password", "secret")];
        assert_eq!(member.http("POST", &format!("/nacos/v1/{path}"), &login).await.status, 200, "{path}");
    }
    let beta = "/nacos/v1/cs/configs?group=G&dataId=in-public&content=two&username=nacos&password=secret";
    assert_eq!(member.http_with("POST", beta, &[("betaIps", "127.0.0.9")], Vec::new()).await.status, 200);
    let refusal = import(&member.address, &[]).await.unwrap_err();
    assert!(refusal.contains("403") && refusal.contains("--password-file"), "{refusal}");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, "secret\n").unwrap();
    for api in ["v1", "v3"] {
        let options =
            ["--username", "nacos", "--password-file", file.to_str().unwrap(), "--namespace", "unlisted", "--api", api];
        let (instances, report) = import(&member.address, &options).await.unwrap();
        assert!(
            report.starts_with("1 namespaces, 47 configurations, 1 services and 1 persistent instances\n"),
            "{report}"
        );
        assert!(report.contains("\n1 beta variants, 96 versions, 0 users"), "{report}");
        assert!(report.contains("user \"nacos\" is not copied: the server shows no password hash"), "{report}");
        assert_eq!(instances, 1);
    }
}
