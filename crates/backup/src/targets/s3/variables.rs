//! The environment variables that affect S3. Torc's own settings take precedence over them.

use std::collections::BTreeMap;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};

/// The process's environment. An empty variable counts as unset.
pub(crate) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(crate) fn of_process() -> Self {
        let all = std::env::vars_os();
        Self::new(all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))))
    }

    pub(super) fn new(all: impl Iterator<Item = (String, String)>) -> Self {
        let trimmed = all.map(|(name, value)| (name, value.trim().to_owned()));
        Self(trimmed.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// A builder configured from the `AWS_` variables, for `Credentials::Role`. `endpoint` is `backup.endpoint`, or
    /// empty.
    ///
    /// # Errors
    /// Only the metadata service could supply credentials, and `AWS_EC2_METADATA_DISABLED` forbids asking it.
    pub(super) fn builder(&self, bucket: &str, endpoint: &str) -> Result<AmazonS3Builder, String> {
        let names_bucket = endpoint.contains(&format!("://{bucket}."));
        let is_overruled = |key: &Key| match key {
            Key::Endpoint | Key::S3Endpoint => !endpoint.is_empty(),
            // With virtual-hosted style the library takes the bucket from the endpoint, and ignores the one in
            // `backup.to`.
            Key::VirtualHostedStyleRequest => !endpoint.is_empty() && !names_bucket,
            _ => false,
        };
        let mut builder = AmazonS3Builder::new();
        for (name, value) in self.0.iter().filter(|(name, _)| name.starts_with("AWS_")) {
            if let Ok(key) = name.to_ascii_lowercase().parse()
                && !is_overruled(&key)
            {
                builder = builder.with_config(key, value);
            }
        }
        // AWS's own tools use this name for the variable, so it is honoured too.
        if let Some(url) = self.get("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            builder = builder.with_metadata_endpoint(url.trim_end_matches('/'));
        }
        let is_disabled = self.get("AWS_EC2_METADATA_DISABLED");
        let is_disabled = is_disabled.is_some_and(|value| value.eq_ignore_ascii_case("true") || value == "1");
        if is_disabled && asks_metadata_service(&builder) {
            return Err(
                "`backup.credentials` is `role`, but no `AWS_` variable gives credentials, and \
                        AWS_EC2_METADATA_DISABLED forbids asking the machine; unset it, or use \
                        `backup.credentials_file`"
                    .into(),
            );
        }
        Ok(builder)
    }
}

/// The URL of the server; `None` for AWS.
pub(super) fn endpoint_of(builder: &AmazonS3Builder) -> Option<String> {
    (builder.get_config_value(&Key::S3Endpoint)).or_else(|| builder.get_config_value(&Key::Endpoint))
}

/// True if the builder has none of the sources of credentials that `AmazonS3Builder::build` prefers to the metadata
/// service.
fn asks_metadata_service(builder: &AmazonS3Builder) -> bool {
    let sources: [&[Key]; 5] = [
        &[Key::AccessKeyId],
        &[Key::SecretAccessKey],
        &[Key::WebIdentityTokenFile, Key::RoleArn],
        &[Key::ContainerCredentialsRelativeUri],
        &[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile],
    ];
    let is_set = |key: &Key| builder.get_config_value(key).is_some();
    !sources.iter().any(|keys| keys.iter().all(is_set))
}

#[cfg(test)]
impl Variables {
    /// From words of the form `NAME=VALUE`.
    pub(super) fn from_words(words: &str) -> Self {
        let pairs = words.split(' ').filter_map(|word| word.split_once('='));
        Self::new(pairs.map(|(name, value)| (name.into(), value.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disabled_metadata_service_is_an_error_unless_another_source_is_whole() {
        for (words, has_source) in [
            ("", false),
            ("AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY=", false),
            ("AWS_ROLE_ARN=r", false),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI=u", false),
            ("AWS_ACCESS_KEY_ID=i AWS_SECRET_ACCESS_KEY=k", true),
            ("AWS_ROLE_ARN=r AWS_WEB_IDENTITY_TOKEN_FILE=f", true),
            ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/u", true),
            (
                "AWS_CONTAINER_CREDENTIALS_FULL_URI=u AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=f",
                true,
            ),
            ("AWS_EC2_METADATA_DISABLED=false", true),
        ] {
            let variables = Variables::from_words(&format!("AWS_EC2_METADATA_DISABLED=True {words}"));
            assert_eq!(variables.builder("b", "").is_ok(), has_source, "{words}");
        }
    }
}
