//! The list of operations.

use super::{Step, faults, tasks};

#[derive(Clone, Copy)]
pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) perform: fn(&mut Step) -> anyhow::Result<()>,
    /// It is part of the gate of a release.
    pub(super) is_guard: bool,
    /// The reason why a request may fail although its client's own member and a majority run.
    pub(super) exception: Option<&'static str>,
}

impl Operation {
    const fn except(self, reason: &'static str) -> Operation {
        Operation { exception: Some(reason), ..self }
    }
}

const DEAD_LEADER: &str = "only the dead leader knew the outcome of the writes that it had got";

const fn operation(name: &'static str, perform: fn(&mut Step) -> anyhow::Result<()>) -> Operation {
    Operation { name, perform, is_guard: false, exception: None }
}

const fn guard(name: &'static str, perform: fn(&mut Step) -> anyhow::Result<()>) -> Operation {
    Operation { name, perform, is_guard: true, exception: None }
}

/// It stands first, because the clients of its protocol start behind it.
pub(super) const ADD_PROTOCOL: Operation = operation("add-protocol", tasks::add_protocol);

pub(super) const ALL: &[Operation] = &[
    ADD_PROTOCOL,
    operation("hand-over", tasks::hand_over),
    operation("rolling-restart", tasks::rolling_restart),
    guard("upgrade", tasks::upgrade),
    operation("change-setting", tasks::change_setting),
    operation("forget-setting", tasks::forget_setting),
    operation("close-protocols", tasks::close_protocols),
    guard("renew-certificates", tasks::renew_certificates),
    operation("replace-ca", tasks::replace_ca),
    operation("forget-certificates", tasks::forget_certificates),
    operation("rotate-password", tasks::rotate_password),
    operation("forget-account", tasks::forget_account),
    operation("add-and-remove-member", tasks::add_and_remove_member),
    operation("save-backup", tasks::save_backup),
    operation("restore-drill", tasks::restore_drill),
    operation("etcd-maintenance", tasks::etcd_maintenance),
    operation("reboot", faults::reboot),
    operation("reboot-in-turn", faults::reboot_in_turn),
    operation("power-cut", faults::power_cut),
    operation("crash", faults::crash).except(DEAD_LEADER),
    guard("machine-stays-off", faults::machine_stays_off).except(DEAD_LEADER),
    guard("dns-late", faults::dns_late),
    operation("dns-hangs", faults::dns_hangs),
    operation("address-late", faults::address_late),
    operation("address-changes", faults::address_changes),
    guard("myhostname", faults::myhostname),
    guard("share-late", faults::share_late),
    guard("share-hangs", faults::share_hangs),
    operation("share-fails", faults::share_fails),
    operation("disk-stalls", faults::disk_stalls),
    operation("disk-fills", faults::disk_fills),
    operation("short-pause", faults::short_pause),
    operation("pause", faults::pause).except("the clients give up after two seconds, before the paused member answers"),
    operation("clock-steps", faults::clock_steps),
    operation("quota-fills", faults::quota_fills).except("a full quota refuses writes"),
    // It stands last, because the run cannot go on if it fails.
    operation("replace-machine", tasks::replace_machine).except(DEAD_LEADER),
];
