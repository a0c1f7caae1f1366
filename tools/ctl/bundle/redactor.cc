#include "tools/ctl/bundle/redactor.h"

#include <algorithm>

#include "tools/ctl/status/metrics.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::bundle {
namespace {

// Their values are words of the server or a plugin, or a member's ID, name, address or file.
constexpr std::string_view kHarmlessLabels =
    "API From Local Reason Remote To Type action address alarm_type cluster_version code connected disk "
    "enforced engine event grpc_code grpc_method grpc_service grpc_type le member name op option path plugin "
    "quantile reason result role server_go_version server_id server_version status step success type use "
    "version";

bool is_harmless(const std::string& label_name) {
  static const std::vector<std::string> names = split(kHarmlessLabels, ' ');
  return std::ranges::find(names, label_name) != names.end();
}

bool is_version(std::string_view text) {
  return text.size() <= 8 && text.find_first_not_of("0123456789.") == text.npos;
}

std::string quoted_label(std::string_view value) {
  std::string text = "\"";
  for (const char c : value) {
    if (c == '\\' || c == '"' || c == '\n') text += '\\';
    text += c == '\n' ? 'n' : c;
  }
  return text + '"';
}

void remove_credentials(std::vector<std::string>* texts) {
  for (std::string& text : *texts) text = without_credentials(text);
}

void remove_credentials(status::Report* report) {
  for (std::string* text :
       {&report->endpoint, &report->status_error, &report->metrics_error, &report->read_error})
    *text = without_credentials(*text);
  remove_credentials(&report->errors);
  remove_credentials(&report->standby.sources);
}

}  // namespace

std::string Redactor::number(const char* kind, const std::string& text) {
  if (text.empty()) return text;
  const std::lock_guard lock(mutex_);
  std::map<std::string, size_t>& numbers = numbers_[kind];
  return kind + ("-" + std::to_string(numbers.try_emplace(text, numbers.size() + 1).first->second));
}

std::string Redactor::name(const char* kind, const std::string& text) {
  return keeps_names_ ? text : number(kind, text);
}

std::string Redactor::label(const std::string& label_name, const std::string& value) {
  if (label_name == "prefix") return name("prefix", value);
  if (label_name == "user") return name("caller", value);
  if (label_name == "subject") return name("subject", value);
  // Whoever has a certificate could find its digest here.
  if (label_name == "key" || label_name == "digest") return value == "none" ? value : number("digest", value);
  // Any client chooses this text.
  if (label_name == "client_api_version")
    return is_version(value) || value == "unknown" || value == "other" ? value : number("text", value);
  return is_harmless(label_name) ? value : number("unknown", value);
}

std::string Redactor::metrics(std::string_view page) {
  std::string text;
  for (const std::string& line : split(page, '\n')) {
    if (line.empty()) continue;
    if (const std::optional<status::Sample> sample = status::parse_sample(line)) {
      std::vector<std::string> labels;
      for (const auto& [label_name, value] : sample->labels)
        labels.push_back(label_name + "=" + quoted_label(label(label_name, value)));
      text += sample->name;
      if (!labels.empty()) text.append("{").append(join(labels, ",")).append("}");
      text.append(" ").append(sample->number);
    } else {
      text += line.starts_with("# HELP ") || line.starts_with("# TYPE ") ? line : "# A line was left out.";
    }
    text += '\n';
  }
  return text;
}

void Redactor::load(quoratepb::LoadResponse* report) {
  const auto redact = [&](quoratepb::LoadEntry& entry) {
    entry.set_caller(name("caller", entry.caller()));
    const bool is_all_keys = entry.prefix() == std::string_view("\0", 1);
    if (!is_all_keys) entry.set_prefix(name("prefix", entry.prefix()));
  };
  std::ranges::for_each(*report->mutable_callers(), redact);
  std::ranges::for_each(*report->mutable_prefixes(), redact);
  redact(*report->mutable_total());
  for (quoratepb::LoadGap& gap : *report->mutable_missing()) gap.set_error(without_credentials(gap.error()));
}

std::string without_credentials(std::string text) {
  // A standby names its --standby-user, once for each URL of its source. This comes first, since the name may
  // hold an "@".
  constexpr std::string_view kLogin = "cannot log in as ";
  for (size_t login = text.find(kLogin); login != text.npos; login = text.find(kLogin, login + 1)) {
    const size_t user = login + kLogin.size();
    text.replace(user, text.find(": ", user) - user, "***");
  }
  const size_t scheme = text.find("://");
  if (const size_t at = text.rfind('@'); at != text.npos && scheme < at)
    text.replace(scheme + 3, at - scheme - 3, "***");
  for (size_t url = scheme; url != text.npos; url = text.find("://", url + 1)) {
    const size_t end = text.find(' ', url), query = text.find_first_of("?#", url);
    if (query < end) text.erase(query, end - query);
  }
  return text;
}

void remove_credentials(status::Cluster* cluster) {
  cluster->list_error = without_credentials(cluster->list_error);
  for (status::Member& member : cluster->members) {
    remove_credentials(&member.peer_urls);
    remove_credentials(&member.client_urls);
    member.error = without_credentials(member.error);
    if (member.report) remove_credentials(&*member.report);
  }
  for (status::Report& report : cluster->strangers) remove_credentials(&report);
  for (status::Report& report : cluster->dead_endpoints) remove_credentials(&report);
}

}  // namespace quorate::ctl::bundle
