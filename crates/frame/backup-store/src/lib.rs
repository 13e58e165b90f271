//! Stores for the continuous backup beyond a folder: S3, and encryption by age.
