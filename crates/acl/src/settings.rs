//! [`Settings`]: how access control is configured, from our variables and Apache's keys, and the users that they define.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use rmq_lite_protocol::signature::{Credentials, Secret};
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_text::document;
use serde_json::Value;

use crate::file::{self, Contents, SecretSource};
use crate::plain::Plain;
use crate::policy::Network;
use crate::rules::{Configured, Origin};
use crate::user::{self, User, UserType, Users};

/// The variable of `--user`: one `NAME:SECRET` a line.
pub const USERS_VARIABLE: &str = "RMQ_LITE_USERS";
/// The variable of `--acl`.
pub const FILE_VARIABLE: &str = "RMQ_LITE_ACL";
/// The variable of `--trusted-proxy`: addresses or CIDR ranges, separated by commas or lines.
pub const PROXIES_VARIABLE: &str = "RMQ_LITE_TRUSTED_PROXIES";

const PLAIN_FILE: &str = "plain_acl.yml";
/// Limits of the search below `conf/acl`.
const PLAIN_FILES_MAX: usize = 1_000;
const PLAIN_DEPTH_MAX: usize = 8;

/// Apache's keys whose value is a class, and the names of Apache's own classes.
const CLASS_KEYS: [(&str, &[&str]); 6] = [
    ("authenticationProvider", &["DefaultAuthenticationProvider"]),
    ("authorizationProvider", &["DefaultAuthorizationProvider"]),
    (
        "authenticationMetadataProvider",
        &["LocalAuthenticationMetadataProvider", "ProxyAuthenticationMetadataProvider"],
    ),
    (
        "authorizationMetadataProvider",
        &["LocalAuthorizationMetadataProvider", "ProxyAuthorizationMetadataProvider"],
    ),
    ("authenticationStrategy", &["StatelessAuthenticationStrategy", "StatefulAuthenticationStrategy"]),
    ("authorizationStrategy", &["StatelessAuthorizationStrategy", "StatefulAuthorizationStrategy"]),
];

/// Says whether a key of the broker's configuration decides who has access, or where the stored users are.
pub fn is_access_key(key: &str) -> bool {
    ["acl", "auth", "initAuth", "innerClientAuth", "migrateAuth", "storePathRootDir", "useTLS"]
        .iter()
        .any(|start| key.starts_with(start))
}

/// A flag, key or file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {subject}: {problem}")]
pub struct SettingsError {
    pub subject: String,
    pub problem: String,
}

fn invalid(subject: impl ToString, problem: impl ToString) -> SettingsError {
    SettingsError { subject: subject.to_string(), problem: problem.to_string() }
}

/// Returns the value of a configuration key or a variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Whether requests must be signed.
    pub authenticates: bool,
    /// Whether policies are applied.
    pub authorizes: bool,
    /// Whether only `aclEnable` is set, so that denials get the code and the messages of 4.x.
    pub is_plain: bool,
    /// Request codes and gRPC message names that skip a check.
    pub authentication_white_list: Vec<String>,
    pub authorization_white_list: Vec<String>,
    /// The users of `--user`, in their order.
    pub flag_users: Vec<Credentials>,
    /// Whether the first of them is a Super user. Decided once, so that removing it from the file does not promote it.
    pub(crate) first_is_super: bool,
    /// The file of `--acl`.
    pub file: Option<PathBuf>,
    /// Directories that may hold `plain_acl.yml` and `acl/`; the first one that does counts.
    pub plain_directories: Vec<PathBuf>,
    /// Users that a start stores unless they exist.
    pub initial_users: Vec<User>,
    /// `innerClientAuthenticationCredentials`.
    pub inner_credentials: Option<Credentials>,
    /// Peers whose PROXY protocol header is believed.
    pub trusted_proxies: Vec<Network>,
    /// `brokerClusterName`.
    pub cluster: String,
    pub warnings: Vec<String>,
    /// What the flags and files defined when the settings were resolved.
    pub(crate) configured: Arc<Configured>,
}

impl Settings {
    /// Reads the broker's keys, the variables and the files that they name. `config_file` is that of `-c`.
    pub fn resolve(
        key: Lookup<'_>,
        variable: Lookup<'_>,
        config_file: Option<&Path>,
    ) -> Result<Self, SettingsError> {
        let text = |name: &str| key(name).filter(|value| !value.trim().is_empty());
        let is_on = |name: &str| text(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let mut settings = Self {
            authentication_white_list: list(text("authenticationWhitelist")),
            authorization_white_list: list(text("authorizationWhitelist")),
            file: variable(FILE_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from),
            first_is_super: true,
            cluster: text("brokerClusterName").unwrap_or_default(),
            ..Self::default()
        };
        for line in
            variable(USERS_VARIABLE).unwrap_or_default().lines().filter(|line| !line.trim().is_empty())
        {
            let user = parse_credentials(line).map_err(|problem| invalid("`--user`", problem))?;
            if settings.flag_users.iter().any(|other| other.access_key == user.access_key) {
                return Err(invalid("`--user`", format!("user \"{}\" is given twice", user.access_key)));
            }
            settings.flag_users.push(user);
        }
        for text in list(variable(PROXIES_VARIABLE)) {
            let problem = format!("\"{}\" is not an IP address or a CIDR range", document::shown(&text));
            settings
                .trusted_proxies
                .push(Network::parse(&text).ok_or_else(|| invalid("`--trusted-proxy`", problem))?);
        }
        let has_flags = settings.file.is_some() || !settings.flag_users.is_empty();
        let (authenticates, authorizes) = (is_on("authenticationEnabled"), is_on("authorizationEnabled"));
        let has_version_2 = authenticates || authorizes;
        let reads_plain = is_on("aclEnable") && !has_version_2;
        settings.authenticates = has_flags || has_version_2 || reads_plain;
        settings.authorizes = has_flags || authorizes || reads_plain;
        settings.is_plain = reads_plain && !has_flags;
        if authorizes && !authenticates && !has_flags {
            settings.warnings.push(
                "authorizationEnabled is set without authenticationEnabled; rmq-lite checks signatures anyway, \
                 where Apache RocketMQ would trust any access key"
                    .to_owned(),
            );
        }
        let home = text("rocketmqHome")
            .or_else(|| variable("ROCKETMQ_HOME"))
            .map(|home| Path::new(&home).join("conf"));
        let directories: Vec<_> =
            home.into_iter().chain(config_file.and_then(Path::parent).map(Path::to_owned)).collect();
        if is_on("migrateAuthFromV1Enabled") {
            let plain = read_plain(&directories, &mut Configured::default())?;
            settings.initial_users.extend(plain.accounts.iter().map(|account| account.to_user()));
        } else if is_on("aclEnable") && has_version_2 {
            settings.warnings.push(
                "aclEnable is ignored beside ACL 2.0; set migrateAuthFromV1Enabled=true to import plain_acl.yml".to_owned(),
            );
        }
        if reads_plain {
            settings.plain_directories = directories;
        }
        match settings.read_initial_users(&text) {
            Err(error) if !settings.authenticates => settings.warnings.push(error.to_string()),
            read => read?,
        }
        for (name, known) in CLASS_KEYS {
            let is_known =
                |class: &String| class.trim().rsplit('.').next().is_some_and(|it| known.contains(&it));
            if let Some(class) = text(name).filter(|class| has_version_2 && !is_known(class)) {
                let class = document::shown(&class);
                settings
                    .warnings
                    .push(format!("{name}: rmq-lite cannot load the class {class}, and uses its own check"));
            }
        }
        settings.configured = Arc::new(settings.read_users()?);
        let first =
            settings.flag_users.first().and_then(|first| settings.configured.users.get(&first.access_key));
        settings.first_is_super = first.is_some_and(|first| first.origin == Origin::Flag);
        settings.warnings.extend(settings.configured.warnings.iter().cloned());
        Ok(settings)
    }

    fn read_initial_users(&mut self, text: Lookup<'_>) -> Result<(), SettingsError> {
        self.inner_credentials =
            self.read_initial_user(text, "innerClientAuthenticationCredentials", ["accessKey", "secretKey"])?;
        self.read_initial_user(text, "initAuthenticationUser", ["username", "password"]).map(drop)
    }

    /// Reads a key whose value is a JSON object with these two fields. If they are blank, the key counts as not set.
    fn read_initial_user(
        &mut self,
        text: Lookup<'_>,
        key: &str,
        fields: [&str; 2],
    ) -> Result<Option<Credentials>, SettingsError> {
        let Some(json) = text(key) else { return Ok(None) };
        let expected = || invalid(key, format!(r#"expected {{"{}":"…","{}":"…"}}"#, fields[0], fields[1]));
        let object: serde_json::Map<String, Value> =
            fastjson::from_slice(json.as_bytes()).map_err(|_| expected())?;
        let [name, secret] = fields.map(|field| match object.get(field) {
            Some(Value::String(text)) => text.clone(),
            Some(Value::Number(number)) => number.to_string(),
            _ => String::new(),
        });
        if object
            .values()
            .all(|value| value.is_null() || value.as_str().is_some_and(|text| text.trim().is_empty()))
        {
            self.warnings.push(format!("{key} is blank, and defines no user"));
            return Ok(None);
        }
        if name.is_empty() || secret.is_empty() {
            return Err(expected());
        }
        let credentials = Credentials::new(name, secret);
        let user = User::new(&*credentials.access_key, Some(credentials.secret_key.clone()), UserType::Super);
        user.check().map_err(|problem| invalid(key, problem))?;
        self.initial_users.insert(0, user);
        Ok(Some(credentials))
    }

    /// Reads the files, and adds the users of `--user`. The first of those is a Super user, unless a file defines it.
    pub(crate) fn read_users(&self) -> Result<Configured, SettingsError> {
        let mut configured = Configured::default();
        read_plain(&self.plain_directories, &mut configured)?;
        if let Some(path) = &self.file {
            read_file(path, &mut configured)?;
        }
        for (at, Credentials { access_key, secret_key }) in self.flag_users.iter().enumerate() {
            let user_type = if at == 0 && self.first_is_super { UserType::Super } else { UserType::Normal };
            let definition = configured.define(User::new(access_key, None, user_type), Origin::Flag, None);
            Arc::make_mut(&mut definition.user).password = Some(secret_key.clone());
        }
        let mut users = Users::new();
        for (name, definition) in &configured.users {
            users.insert(name.clone(), definition.user.clone());
        }
        user::check_all(&users).map_err(|problem| invalid("the configured users", problem))?;
        Ok(configured)
    }

    /// Says whether users come from files, which may change.
    pub fn has_files(&self) -> bool {
        self.file.is_some() || !self.plain_directories.is_empty()
    }

    /// Returns a value that changes when one of the files does, also one that holds a password.
    pub(crate) fn fingerprint(&self, configured: &Configured) -> Fingerprint {
        let paths = plain_files(&self.plain_directories).into_iter().chain(self.file.clone());
        let about = |path: PathBuf| {
            let metadata = std::fs::metadata(&path).ok().filter(std::fs::Metadata::is_file);
            (path, metadata.map(|it| (it.len(), it.modified().ok())))
        };
        paths.chain(configured.secret_files.iter().cloned()).map(about).collect()
    }
}

pub(crate) type Fingerprint = Vec<(PathBuf, Option<(u64, Option<SystemTime>)>)>;

/// Parses `NAME:SECRET`, where the secret may be `env:VARIABLE`, `file:PATH` or `pass:TEXT`. The error has no secret.
pub fn parse_credentials(text: &str) -> Result<Credentials, String> {
    let (name, secret) =
        text.split_once(':').ok_or("expected NAME:SECRET, NAME:env:VARIABLE or NAME:file:PATH")?;
    let secret_key = match secret.split_once(':') {
        Some(("env", variable)) => SecretSource::Variable(variable).read()?,
        Some(("file", path)) => SecretSource::File(Path::new(path)).read()?,
        Some(("pass", text)) => Secret::new(text),
        _ => Secret::new(secret),
    };
    if name != user::LOCAL_USER {
        User::new(name, Some(secret_key.clone()), UserType::Normal).check()?;
    }
    Ok(Credentials { access_key: name.to_owned(), secret_key })
}

fn list(text: Option<String>) -> Vec<String> {
    let text = text.unwrap_or_default();
    text.split([',', '\n']).map(str::trim).filter(|one| !one.is_empty()).map(str::to_owned).collect()
}

/// Adds the accounts of 4.x's files to `configured`, and returns them.
fn read_plain(directories: &[PathBuf], configured: &mut Configured) -> Result<Plain, SettingsError> {
    for path in plain_files(directories) {
        read_file(&path, configured)?;
    }
    let accounts = configured.users.values().filter_map(|definition| definition.account.clone());
    Ok(Plain { accounts: accounts.collect(), ..Plain::default() })
}

/// Adds a file's users. Of two with the same name the first one counts.
fn read_file(path: &Path, configured: &mut Configured) -> Result<(), SettingsError> {
    let bytes = file::read(path).map_err(|cause| invalid(path.display(), cause))?;
    let secrets = &mut |source: SecretSource<'_>| {
        let SecretSource::File(relative) = source else { return source.read() };
        let secret_file = path.parent().unwrap_or(Path::new("")).join(relative);
        configured.secret_files.push(secret_file.clone());
        SecretSource::File(&secret_file).read()
    };
    let contents = file::parse(&bytes, secrets).map_err(|error| invalid(path.display(), error))?;
    let mut warnings = Vec::new();
    let users: Vec<_> = match contents {
        Contents::Users(users) => {
            users.into_values().map(|user| (Arc::unwrap_or_clone(user), None)).collect()
        }
        Contents::Plain(plain) => {
            configured.white_list.extend(plain.white_list);
            warnings = plain.warnings;
            plain.accounts.into_iter().map(|account| (account.to_user(), Some(account))).collect()
        }
    };
    for (user, account) in users {
        if configured.users.contains_key(&user.name) {
            warnings.push(format!("user \"{}\" is already defined; the first definition counts", user.name));
        }
        configured.define(user, Origin::File(path.to_owned()), account);
    }
    configured.warnings.extend(warnings.iter().map(|warning| format!("{}: {warning}", path.display())));
    Ok(())
}

/// Returns the YAML files below `acl/` and `plain_acl.yml`, of the first directory that has any.
fn plain_files(directories: &[PathBuf]) -> Vec<PathBuf> {
    let files = directories.iter().map(|directory| {
        let mut files = Vec::new();
        collect_yaml(&directory.join("acl"), PLAIN_DEPTH_MAX, &mut files);
        files.sort();
        files.extend(Some(directory.join(PLAIN_FILE)).filter(|path| path.is_file()));
        files
    });
    files.into_iter().find(|files| !files.is_empty()).unwrap_or_default()
}

fn collect_yaml(directory: &Path, depth: usize, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        // Kubernetes keeps a second copy of each mounted file in a hidden directory.
        if name.as_encoded_bytes().starts_with(b".") || name == "tools.yml" || files.len() >= PLAIN_FILES_MAX
        {
            continue;
        }
        if path.is_dir() && depth > 0 {
            collect_yaml(&path, depth - 1, files);
        } else if path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml") {
            files.push(path);
        }
    }
}
