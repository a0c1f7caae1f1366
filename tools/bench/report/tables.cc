#include "report/tables.h"

#include "compare/ranking.h"
#include "report/warnings.h"

namespace quorate::bench {
namespace {

std::string latex_text(const std::string& text) {
  static const std::map<char, const char*> kCommands = {{'\\', "\\textbackslash{}"},
                                                        {'~', "\\textasciitilde{}"},
                                                        {'^', "\\textasciicircum{}"},
                                                        {'<', "\\textless{}"},
                                                        {'>', "\\textgreater{}"},
                                                        {'|', "\\textbar{}"},
                                                        {'[', "{[}"},
                                                        {'*', "{*}"},
                                                        {'`', "\\textasciigrave{}"},
                                                        {'"', "\\texttt{\"}"}};
  std::string out;
  for (const char c : printable(text)) {
    if (std::string_view("#$%&_{}").find(c) != text.npos) out += '\\';
    if (c == '-' && out.ends_with('-')) out += "{}";  // two would be a dash
    out += kCommands.contains(c) ? kCommands.at(c) : std::string(1, c);
  }
  return out;
}

std::string markdown_text(const std::string& text) {
  std::string out;
  for (const char c : printable(text))
    out.append(std::string_view("\\`*_[]<>|&~$:@").find(c) != text.npos ? "\\" : "") += c;
  return out;
}

}  // namespace

std::vector<NamedTable> tables_of(const Comparison& comparison) {
  std::vector<NamedTable> tables;
  tables.reserve(comparison.workloads.size() + 4);
  for (size_t i = 0; i < comparison.workloads.size(); ++i)
    tables.push_back(
        {comparison.workloads[i].name, comparison.table(i), warnings_about(comparison, {i}, true)});
  if (const Ranking ranking = ranking_of(comparison); !ranking.table.empty()) {
    std::set<size_t> all;
    for (size_t i = 0; i < comparison.workloads.size(); ++i) all.insert(i);
    std::vector<std::string> notes = warnings_about(comparison, all, false);
    notes.insert(notes.begin(), ranking.legend);
    tables.push_back({"ranking", ranking.table, notes});
  }
  if (!comparison.user_data.profile.empty()) tables.push_back({"snapshot", comparison.profile_table()});
  Table servers = {{"Server", "Version", "Options in effect"}},
        machine(1, std::vector<std::string>{"Machine", ""});
  for (size_t i = 0; i < comparison.servers.size(); ++i)
    servers.push_back({comparison.servers[i].name, comparison.servers[i].version, comparison.options_of(i)});
  for (const auto& [name, value] : comparison.environment) machine.push_back({name, value});
  tables.insert(tables.end(), {{"servers", servers}, {"machine", machine}});
  return tables;
}

std::string to_markdown(const Table& table, const std::vector<std::string>& warnings) {
  std::string out;
  for (const auto& cells : table) {
    for (const std::string& cell : cells) out += format("| %s ", markdown_text(cell).c_str());
    out += "|\n";
    if (&cells != &table[0]) continue;
    for (size_t i = 0; i < cells.size(); ++i) out += i == 0 ? "|---" : "|--:";
    out += "|\n";
  }
  for (const std::string& warning : warnings) out += format("\n%s\n", markdown_text(warning).c_str());
  return out;
}

std::string to_latex(const Table& table, const std::vector<std::string>& warnings) {
  std::string out = "\\begin{tabular}{l" + std::string(table[0].size() - 1, 'r') + "}\n\\hline\n";
  for (const auto& cells : table) {
    for (const std::string& cell : cells)
      out.append(&cell == &cells[0] ? "" : " & ").append(latex_text(cell));
    out += &cells == &table[0] ? " \\\\\n\\hline\n" : " \\\\\n";
  }
  out += "\\hline\n";
  for (const std::string& warning : warnings)
    for (const std::string& line : wrapped(warning, 70))
      out += format("\\multicolumn{%zu}{l}{\\footnotesize %s} \\\\\n", table[0].size(),
                    latex_text(line).c_str());
  return out + "\\end{tabular}\n";
}

}  // namespace quorate::bench
