#include "tools/ctl/help.h"

#include <algorithm>
#include <utility>

#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

constexpr size_t kColumns = 80;

constexpr char kBashScript[] = R"sh(# bash completion for quoratectl
_quoratectl() {
  local line=${COMP_LINE:0:COMP_POINT} words candidates
  # Not COMP_WORDS, which is also split at "=" and ":".
  read -ra words <<<"$line"
  [[ $line != *[[:space:]] ]] || words+=("")
  COMPREPLY=()
  if ! candidates=$("${1/#\~/$HOME}" __complete "${words[@]:1}" 2>/dev/null); then
    compopt -o default 2>/dev/null
  elif [[ -n $candidates ]]; then
    mapfile -t COMPREPLY <<<"$candidates"
    [[ $COMP_WORDBREAKS != *=* ]] || COMPREPLY=("${COMPREPLY[@]#*=}")
  fi
  return 0
}
complete -F _quoratectl quoratectl
)sh";

constexpr char kZshScript[] = R"sh(#compdef quoratectl
_quoratectl() {
  local candidates
  if candidates=$(${~words[1]} __complete "${(@)words[2,CURRENT]}" 2>/dev/null); then
    compadd -- ${(f)candidates}
  else
    compset -P '*='
    _files
  fi
}
if [[ $funcstack[1] == _quoratectl ]]; then _quoratectl; else compdef _quoratectl quoratectl; fi
)sh";

constexpr char kFishScript[] = R"sh(function __quoratectl_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    $words[1] __complete $words[2..] "$current" 2>/dev/null; or __fish_complete_path "$current"
end
complete -c quoratectl -f -a '(__quoratectl_complete)'
)sh";

constexpr char kPowerShellScript[] =
    R"sh(Register-ArgumentCompleter -Native -CommandName quoratectl -ScriptBlock {
    param($current, $command, $cursor)
    $PSNativeCommandArgumentPassing = 'Standard'
    $words = @($command.CommandElements | Where-Object { $_.Extent.EndOffset -lt $cursor } |
        ForEach-Object { $_.Extent.Text })
    $before = @($words | Select-Object -Skip 1)
    & $words[0] __complete @before "$current"
}
)sh";

// Fills lines that start at column `indent`; the first line is already there.
std::string wrap(std::string_view text, size_t indent) {
  std::string out;
  size_t column = indent;
  for (const std::string& word : split(text, ' ')) {
    if (column > indent && column + 1 + word.size() > kColumns) {
      out.append("\n").append(indent, ' ');
      column = indent;
    } else if (column > indent) {
      out += ' ';
      ++column;
    }
    out += word;
    column += word.size();
  }
  return out + "\n";
}

std::string paragraphs(std::string_view text) {
  std::string out;
  for (const std::string& line : split(text, '\n'))
    if (!line.empty()) out.append("\n").append(wrap(line, 0));
  return out;
}

// A term, and its description from column `indent` on.
std::string entry(std::string_view term, std::string_view description, size_t indent) {
  std::string out = "  " + std::string(term);
  if (out.size() + 2 > indent)
    out.append("\n").append(indent, ' ');
  else
    out.resize(indent, ' ');
  return out + wrap(description, indent);
}

std::string synopsis_of(const Flag& flag) {
  constexpr const char* kValues[] = {"", " N", " DURATION", " TEXT", " PATH", " LIST"};
  std::string out = flag.letter != 0 ? std::string{'-', flag.letter, ',', ' '} : "";
  return out.append("--").append(flag.name).append(kValues[static_cast<size_t>(flag.type)]);
}

std::string description_of(const Flag& flag) {
  std::string out(flag.help);
  if (!flag.choices.empty()) out.append(": ").append(join(split(flag.choices, ' '), ", "));
  if (!flag.default_value.empty()) out.append(" (default ").append(flag.default_value).append(")");
  return out;
}

std::string flag_entry(const Flag& flag) { return entry(synopsis_of(flag), description_of(flag), 30); }

std::string roff(std::string_view text) {
  std::string out = "\\&";
  for (char c : text) {
    if (c == '\\')
      out += "\\e";
    else if (c == '\'')
      out += "\\(aq";
    else if (c == '-')
      out += "\\-";
    else
      out += c;
  }
  return out + "\n";
}

std::string roff_paragraphs(std::string_view text) {
  std::string out;
  for (const std::string& line : split(text, '\n'))
    if (!line.empty()) out.append(".PP\n").append(roff(line));
  return out;
}

std::string roff_flags(const std::vector<Flag>& flags) {
  std::string out;
  for (const Flag& flag : flags)
    out.append(".TP\n.B\n").append(roff(synopsis_of(flag))).append(roff(description_of(flag)));
  return out;
}

std::string roff_command(const Program& program, const Command& command) {
  std::string out = ".SS\n" + roff(usage_of(program, command)) + roff(std::string(command.summary) + ".");
  out += roff_paragraphs(command.details) + roff_flags(command.flags);
  if (command.examples.empty()) return out;
  out += ".PP\n.RS 4\n.EX\n";
  for (const std::string& line : split(command.examples, '\n')) out += roff(line);
  return out + ".EE\n.RE\n";
}

const Flag* flag_named(const std::vector<const Flag*>& flags, std::string_view word) {
  for (const Flag* flag : flags) {
    if (word.starts_with("--") ? word.substr(2) == flag->name
                               : word.size() == 2 && word[0] == '-' && word[1] == flag->letter)
      return flag;
  }
  return nullptr;
}

std::vector<const Flag*> flags_in_scope(const Program& program, const Command* command) {
  std::vector<const Flag*> flags = flags_of(program, command);
  for (const Flag& flag : program.flags) flags.push_back(&flag);
  return flags;
}

}  // namespace

std::string usage_of(const Program& program, const Command& command) {
  std::string out = std::string(program.invocation).append(" ").append(command.name);
  if (!command.run) return out + " COMMAND";
  if (!flags_of(program, &command).empty()) out += " [flags]";
  return command.operands.empty() ? out : out.append(" ").append(command.operands);
}

std::string global_flags_text(const Program& program) {
  std::string out = "Global flags:\n";
  for (const Flag& flag : program.flags) out += flag_entry(flag);
  return out;
}

std::string help_text(const Program& program, const Command* command) {
  const std::string invocation(program.invocation);
  const bool is_top = command == nullptr;
  std::string out = wrap(std::string(is_top ? program.summary : command->summary) + ".", 0);
  out += "\nUsage:\n  " + (is_top ? invocation + " [flags] COMMAND" : usage_of(program, *command)) + "\n";
  out += paragraphs(is_top ? program.details : command->details);

  const std::vector<const Command*> below = subcommands(program, command);
  size_t width = 0;
  for (const Command* each : below) width = std::max(width, last_word(*each).size());
  if (!below.empty()) out += "\nCommands:\n";
  for (const Command* each : below) out += entry(last_word(*each), each->summary, width + 4);

  const std::vector<const Flag*> flags = flags_of(program, command);
  if (!flags.empty()) out += "\nFlags:\n";
  for (const Flag* flag : flags) out += flag_entry(*flag);
  if (is_top) out += "\n" + global_flags_text(program);

  // A group shows the first example of each of its commands, the program those of its first few.
  std::vector<std::string> examples = split(is_top ? "" : command->examples, '\n');
  for (const Command* each : below) {
    if (!each->examples.empty() && (!is_top || examples.size() < 4))
      examples.push_back(split(each->examples, '\n')[0]);
  }
  if (!examples.empty()) out += "\nExamples:\n  " + join(examples, "\n  ") + "\n";
  if (below.empty()) return out + "\n\"" + invocation + " --help\" lists the global flags.\n";
  return out + "\nAdd --help to a command for its flags and examples.\n";
}

std::string completion_script(std::string_view shell) {
  if (shell == "bash") return kBashScript;
  if (shell == "zsh") return kZshScript;
  if (shell == "fish") return kFishScript;
  return shell == "powershell" ? kPowerShellScript : "";
}

Completions complete(const Program& program, const std::vector<std::string>& words) {
  if (words.empty()) return {};
  const Command* command = nullptr;
  const Flag* awaiting = nullptr;  // the flag whose value comes next
  for (size_t i = 0; i + 1 < words.size(); ++i) {
    if (std::exchange(awaiting, nullptr) != nullptr) continue;
    if (words[i] == "--") return {{}, true};
    if (const Flag* flag = flag_named(flags_in_scope(program, command), words[i])) {
      if (flag->type != FlagType::kBool) awaiting = flag;
    } else if (const Command* below = find_subcommand(program, command, words[i])) {
      command = below;
    }
  }
  const std::string& current = words.back();
  const std::vector<const Flag*> flags = flags_in_scope(program, command);
  std::string prefix;
  if (const size_t equals = current.find('='); awaiting == nullptr && equals != current.npos) {
    awaiting = flag_named(flags, current.substr(0, equals));
    prefix = current.substr(0, equals + 1);
  }
  Completions out;
  if (awaiting != nullptr) {
    out.files = awaiting->type == FlagType::kPath;
    for (const std::string& choice : split(awaiting->choices, ' ')) out.words.push_back(prefix + choice);
  } else if (current.starts_with('-')) {
    for (const Flag* flag : flags) out.words.push_back("--" + std::string(flag->name));
    out.words.emplace_back("--help");
  } else if (command != nullptr && command->run) {
    out.files = command->operands.starts_with("FILE");
    if (command->operands.find(' ') == std::string_view::npos &&
        command->operands.find('|') != std::string_view::npos)
      out.words = split(command->operands, '|');
  } else {
    for (const Command* below : subcommands(program, command)) out.words.emplace_back(last_word(*below));
    if (command == nullptr) out.words.emplace_back("help");
  }
  std::erase_if(out.words, [&](const std::string& word) { return !word.starts_with(current); });
  return out;
}

std::string man_page(const std::vector<const Program*>& programs, std::string_view version) {
  const Program& first = *programs.at(0);
  std::string out = ".TH QUORATECTL 1 \"\" \"Quorate " + std::string(version) + "\"\n.nh\n.ad l\n";
  out += ".SH NAME\nquoratectl \\- " + std::string(first.summary) + "\n.SH SYNOPSIS\n";
  for (const Program* program : programs)
    out.append(roff(std::string(program->invocation) + " [flags] COMMAND [ARGUMENT...]")).append(".br\n");
  for (const Program* program : programs) {
    const char* heading = program == &first ? ".SH " : ".SH V2 ";
    out.append(heading).append("DESCRIPTION\n").append(roff_paragraphs(program->details));
    out.append(heading).append("OPTIONS\n").append(roff_flags(program->flags));
    out.append(heading).append("COMMANDS\n");
    for (const Command& command : program->commands) out += roff_command(*program, command);
  }
  return out + ".SH SEE ALSO\n.BR quorate (1),\n.I /usr/share/doc/quorate/docs/reference/quoratectl.md\n";
}

}  // namespace quorate::ctl
