//! The keys of the continuous backup.

use settings::{SettingKey, milliseconds, seconds};

use super::Configuration;

const DAY: u64 = 86_400;

pub(super) const KEYS: &[SettingKey<Configuration>] = settings::keys! {
    /// Folder for this member's continuous backup (see `docs/backup.md`). Each member needs its own. `{member}` stands for its name.
    "backup.folder": backup_folder => OptionalText, OwnDefault;
    /// Bucket for the continuous backup, as `s3://BUCKET/PREFIX`, in place of `backup.folder`. Each member writes below its own name.
    "backup.url": backup_keys.url => OptionalText;
    /// Source of the credentials, required with `backup.url`: `file:PATH`, `environment`, `web-identity`, `container` or `instance`.
    "backup.s3_credentials": backup_keys.credentials => OptionalText;
    /// URL of an S3 server other than Amazon's, such as `https://minio.example.com:9000`.
    "backup.s3_endpoint": backup_keys.endpoint => OptionalText;
    /// Region of the bucket. Without it, `AWS_REGION` or `AWS_DEFAULT_REGION` counts, and then `us-east-1`.
    "backup.s3_region": backup_keys.region => OptionalText;
    /// PEM file with CAs for the certificate of the S3 server, beside those of the system.
    "backup.s3_authorities": backup_keys.authorities => OptionalText [Authorities];
    /// ID of a KMS key with which the S3 server encrypts the objects.
    "backup.s3_kms_key": backup_keys.kms_key => OptionalText;
    /// Public keys in the format of age, separated by commas. The backup is encrypted for them, and a restore needs `--identity`.
    "backup.recipients": backup_keys.recipients => OptionalText;
    /// Interval at which changes are written to the backup. If all members are lost, later changes are lost.
    "backup.flush_interval": backup.flush_interval => Time(milliseconds(100), seconds(DAY));
    /// Interval of full copies in the backup. A restore starts with the last one before the requested moment.
    "backup.snapshot_interval": backup.snapshot_interval => Time(seconds(1), seconds(365 * DAY));
    /// Time for which any moment can be restored. Older files are deleted. 0 keeps everything.
    "backup.keep": backup.keep => Time(seconds(0), seconds(10 * 365 * DAY));
};
