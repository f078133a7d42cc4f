# Writes the section COMMANDS of godwit(1) from the output of `godwit --experimental-dump-help`.
# $examples is the output of `godwit help examples`.

def roff: split("\\") | join("\\e") | split("-") | join("\\-") | "\\&" + .;

def spelling: (if .kind == "long" then "--" else "-" end) + .name;

def term:
    [(.names // empty | map(spelling) | join(", ")), (select(.kind != "flag") | "<\(.valueName)>")] | join(" ");

def usage:
    (term + (if .isRepeating then " ..." else "" end)) as $term | if .isOptional then "[\($term)]" else $term end;

# The page describes the global options once.
def own_arguments:
    .arguments[]?
    | select(.shouldDisplay and .sectionTitle != "Global options")
    | select(.kind != "flag" or (.valueName | IN("help", "version") | not));

# Indented lines are examples or tables.
def paragraphs:
    split("\n\n")[] | split("\n") | select(length > 0)
    | ".Pp", (map(if startswith(" ") then ".nf\n\(roff)\n.fi" else roff end) | join("\n.br\n"));

# The command's examples, except those that its discussion has.
def examples:
    "  \(.superCommands + [.commandName] | join(" ")) " as $prefix
    | ($examples | split("\n") | map(select(. + " " | startswith($prefix)))) - (.discussion // "" | split("\n"))
    | join("\n");

def item:
    ".It Li \"\(term | roff)\"",
    (.abstract, .discussion | values | roff),
    (.allValues | values | "Values: \(join(", "))." | roff),
    (.defaultValue | values | "Default: \(.)." | roff);

def synopsis($arguments):
    .superCommands + [.commandName, if .subcommands then "<subcommand>" else "[<options>]" end]
    + [$arguments[] | select(.kind == "positional" or (.isOptional | not)) | usage]
    | join(" ");

.command.subcommands[] | select(.commandName != "help") | recurse(.subcommands[]?) | select(.shouldDisplay)
| [own_arguments] as $arguments
| ".Ss \(.superCommands[1:] + [.commandName] | join(" "))",
  (synopsis($arguments) | roff),
  (.abstract, .discussion, (select(.subcommands | not) | examples) | values | paragraphs),
  (select($arguments != []) | ".Bl -tag -width Ds", ($arguments[] | item), ".El")
