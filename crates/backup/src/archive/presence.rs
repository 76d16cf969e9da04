//! Checks that the *target* (the folder or S3 bucket for backups) still has all files that a backup needs, also those
//! of the backups that it builds on. It compares sizes and reads no data, so nodes can afford it all the time.

use crate::archive::access::Archive;
use crate::archive::listing::Listing;
use crate::error::{Error, Result};
use crate::format::manifest::Manifest;

impl Archive {
    /// Checks that a cluster's backup has a manifest that opens, its `.verified` marker, and all its files.
    ///
    /// # Errors
    /// [`Error::Target`] if the target could not tell. Any other says why the backup may not restore.
    pub async fn check_backup(&self, cluster: &str, id: &str) -> Result<()> {
        self.checked_manifest(cluster, id).await.map(drop)
    }

    /// As [`Self::check_backup`], and returns the manifest.
    ///
    /// # Errors
    /// Those of [`Self::check_backup`].
    pub async fn checked_manifest(&self, cluster: &str, id: &str) -> Result<Manifest> {
        let listing = self.list_cluster(cluster).await?;
        let found = listing.backups().into_iter().find(|found| found.id == id);
        let found = found.ok_or_else(|| Error::Refused(format!("it is not at {}", self.name)))?;
        if !found.is_verified {
            // Ask for the marker itself, since a listing may lag behind.
            self.peek(&found.path.replace(".manifest", ".verified")).await?;
        }
        let manifest = self.manifest(&found.path, true).await?;
        self.check_files(&manifest, &listing).await?;
        Ok(manifest)
    }

    /// Checks that all files of a manifest are there, with their sizes.
    ///
    /// # Errors
    /// [`Error::Damaged`] with the first file that is not; [`Error::Target`] if the target could not tell.
    pub async fn check_files(&self, manifest: &Manifest, listing: &Listing) -> Result<()> {
        let path_of = |name: &str| format!("{}/{name}", manifest.folder());
        for file in manifest.files() {
            let path = path_of(&file.name);
            match listing.files.get(&path) {
                Some(listed) => file.check_size(&path, listed.bytes)?,
                // Ask for the file itself, since a listing may lag behind, as on NFS.
                None => self.peek(&path).await?,
            }
        }
        // An archived file is still listed. S3's lifecycle rules take the oldest files first, and skip small ones.
        let likeliest = manifest
            .files()
            .max_by_key(|file| (file.is_of(manifest.full_id()), file.bytes));
        match likeliest {
            Some(file) => self.peek(&path_of(&file.name)).await,
            None => Ok(()),
        }
    }
}
