//! Access to a member from its own pod, and from a pod that is no part of the release.

use anyhow::ensure;
use serde_json::json;

use crate::chart::api::NAMESPACE;
use crate::chart::images::CURL;
use crate::chart::release::{ADMIN_PORT, Release, pod};

pub(super) fn check(release: &Release) -> anyhow::Result<()> {
    release.until("`conclave status` in a pod", || {
        let status = release.operator.attempt("kubectl exec conclave-1 -- conclave status")?;
        let shows_all = (0..release.replicas).all(|number| status.output.contains(&pod(number)));
        ensure!(status.success && shows_all, "{status:?}");
        Ok(())
    })?;

    let shared = json!({ "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } });
    let own = json!({ "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } });
    let resources = json!({ "limits": { "cpu": "100m" } });
    let container = json!({ "name": "curl", "image": CURL, "resources": resources, "securityContext": own });
    let spec =
        json!({ "spec": { "securityContext": shared, "containers": [container], "terminationGracePeriodSeconds": 0 } });
    release.operator.run(&format!("kubectl run stranger --image {CURL} --overrides '{spec}'"))?;
    release.operator.run("kubectl wait --for=condition=ready pod/stranger --timeout=3m")?;
    let host = format!("{}.conclave.{NAMESPACE}.svc", pod(0));
    let curl = |port: u16, path: &str| {
        let options = "--silent --connect-timeout 3 --write-out '\\n%{http_code}'";
        release.operator.attempt(&format!("kubectl exec stranger -- curl {options} http://{host}:{port}{path}"))
    };
    // CoreDNS may still have the address of an earlier pod.
    release.until("a response to another pod", || {
        let response = curl(ADMIN_PORT, "/health/alive")?;
        ensure!(response.output.ends_with("\n200"), "it gets {response:?}");
        Ok(())
    })?;
    let response = curl(ADMIN_PORT, "/snapshot")?;
    ensure!(response.output.ends_with("\n403"), "another pod gets {response:?} for /snapshot");
    release.until("the network policy to cover the new pod", || {
        // With this code, curl says that it cannot connect.
        let peer = curl(7271, "/")?;
        ensure!(peer.code == Some(7), "another pod reaches the members' port: {peer:?}");
        Ok(())
    })?;
    release.operator.run("kubectl delete pod stranger")?;
    release.settle()
}
