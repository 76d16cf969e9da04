//! The page of `torc --help`. clap has no headings for subcommands, so their list is part of the page's template.

use clap::Command;

/// The headings, each with its commands.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Run nodes", &["dev", "serve", "setup"]),
    ("Read and write", &["get", "put", "delete", "list", "watch", "lock"]),
    ("Manage a cluster", &["bucket", "cluster", "admin", "console"]),
    ("Check and measure", &["status", "doctor", "inspect", "bench"]),
    ("Save and move data", &["backup", "restore", "export", "import", "load"]),
    ("Control access", &["user", "token", "tls"]),
];
/// The heading of every command that no group names.
const OTHERS: &str = "Other";

/// The examples after the first can be run again and again with the same result.
const EXAMPLES: &str = "  torc dev                              # run three nodes; then, in another terminal:
  torc put default greeting hello       # write a key of the bucket `default`
  torc get default greeting             # read it
  torc cluster status                   # show the nodes
  torc export default -o keys.jsonl.gz  # save the bucket in a file
  torc help bucket create               # show the options of a command";

/// Gives the program's help its headings and examples. Call it once the program has all its commands.
pub fn with_overview(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let commands = command_list(&program);
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{commands}\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    let examples = format!("{header}Examples:{header:#}\n{EXAMPLES}");
    program.help_template(template).after_help(examples)
}

/// Scripts find the commands as in any page of clap's: they are the lines below `Commands:` that are indented by two.
fn command_list(program: &Command) -> String {
    let mut rows = Vec::new();
    for command in program.get_subcommands().filter(|command| !command.is_hide_set()) {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        rows.push((command.get_name(), about));
    }
    // clap adds this command only when it parses.
    rows.push(("help", "Print this page, or the help of a command".to_owned()));
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let header = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();
    let mut list = String::new();
    for heading in GROUPS.iter().map(|(heading, _)| *heading).chain([OTHERS]) {
        list += &format!(" {header}{heading}{header:#}\n");
        for (name, about) in rows.iter().filter(|(name, _)| heading_of(name) == heading) {
            list += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
        list.push('\n');
    }
    list
}

fn heading_of(name: &str) -> &'static str {
    let group = GROUPS.iter().find(|(_, names)| names.contains(&name));
    group.map_or(OTHERS, |(heading, _)| *heading)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_of_no_group_is_listed_unless_it_is_hidden() {
        let program = Command::new("torc")
            .subcommand(Command::new("novel").about("Is new"))
            .subcommand(Command::new("get").about("Reads"))
            .subcommand(Command::new("secret").hide(true));
        let page = with_overview(program).render_help().to_string();
        assert!(page.contains(" Read and write\n  get    Reads\n\n"), "{page}");
        assert!(page.contains(" Other\n  novel  Is new\n  help "), "{page}");
        assert!(!page.contains("secret"), "{page}");
    }
}
