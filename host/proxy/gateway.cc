#include "host/proxy/gateway.h"

#include <algorithm>
#include <boost/program_options/options_description.hpp>
#include <boost/program_options/parsers.hpp>

#include "host/commands/main_output.h"
#include "host/commands/main_signals.h"
#include "host/commands/notify.h"
#include "host/commands/startup_errors.h"
#include "host/config/config_urls.h"
#include "host/config/flags_parse.h"
#include "host/config/flags_values.h"
#include "host/log/log.h"
#include "host/proxy/tcp_proxy.h"

namespace quorate::host {
namespace {

namespace po = boost::program_options;
using plugin::Code;
using plugin::LogLevel;
using plugin::Status;

constexpr char kCaller[] = "host/gateway";

struct GatewayFlag {
  const char* name;
  const char* default_text;
  const char* help;
};

constexpr GatewayFlag kGatewayFlags[] = {
    {"listen-addr", "127.0.0.1:23790", "The host:port that clients connect to."},
    {"endpoints", "127.0.0.1:2379",
     "The members' client addresses or URLs, comma-separated. May be repeated."},
    {"retry-delay", "1m0s", "The time between probes of an unreachable member."},
    {"dial-timeout", "2s", "How long to wait for a member to accept a connection before trying the next."},
    {"discovery-srv", "", "Refused: DNS discovery is not supported."},
    {"discovery-srv-name", "", "Without effect: it belongs to --discovery-srv."},
    {"insecure-discovery", "false", "Without effect: it belongs to --discovery-srv."},
    {"trusted-ca-file", "", "Without effect: it belongs to --discovery-srv. TLS passes through unchanged."},
};

struct GatewayConfig {
  TcpProxyOptions proxy;
  std::vector<std::string> without_effect;  // flags that were given
  bool help = false;
};

std::string gateway_help() {
  std::string text =
      "usage: quorate gateway start [--flag=value ...]\n\n"
      "Forwards each TCP connection to a member of a cluster, and skips members that are unreachable.\n\n"
      "Example:\n  quorate gateway start --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379\n\nFlags:\n";
  for (const GatewayFlag& flag : kGatewayFlags) {
    text.append("  --").append(flag.name).append(" '").append(flag.default_text).append("'\n    ");
    text.append(flag.help).append("\n");
  }
  return text;
}

Status invalid(const std::string& text) { return Status(Code::kInvalid, text); }

// "host:port", or the same as an http or https URL.
Status parse_address(const std::string& flag, std::string_view text, bool to_listen, std::string* out) {
  std::string url(trimmed(text));
  if (url.find("://") == std::string::npos) url.insert(0, "http://");
  if (url.ends_with('/')) url.pop_back();
  Url parsed;
  if (!parse_url(url, &parsed).ok() || parsed.is_unix() || (!to_listen && std::stoul(parsed.port) == 0))
    return invalid("--" + flag + ": " + in_quotes(text) +
                   " is not a TCP address; write host:port, as in 10.0.0.1:2379 or [::1]:2379");
  *out = parsed.address();
  return {};
}

Status add_endpoints(const std::string& list, std::vector<std::string>* endpoints) {
  if (trimmed(list).empty())
    return invalid("--endpoints: is empty; list the client addresses of the members");
  for (const std::string& text : split_list(list)) {
    std::string address;
    if (Status status = parse_address("endpoints", text, false, &address); !status.ok()) return status;
    if (std::count(endpoints->begin(), endpoints->end(), address) == 0) endpoints->push_back(address);
  }
  return {};
}

Status parse_delay(const std::string& flag, const std::string& text, std::chrono::nanoseconds* out) {
  const std::chrono::nanoseconds delay(parse_duration(text).value_or(0));
  if (delay < std::chrono::milliseconds(1))
    return invalid("--" + flag + ": " + in_quotes(text) + " is not a duration of 1ms or more, such as 5s");
  *out = delay;
  return {};
}

Status set_flag(const std::string& name, const std::string& value, GatewayConfig* config) {
  TcpProxyOptions& proxy = config->proxy;
  if (name == "listen-addr") return parse_address(name, value, true, &proxy.listen_address);
  if (name == "endpoints") return add_endpoints(value, &proxy.endpoints);
  if (name == "retry-delay") return parse_delay(name, value, &proxy.retry_delay);
  if (name == "dial-timeout") return parse_delay(name, value, &proxy.dial_timeout);
  if (value.empty()) return {};
  if (name == "discovery-srv")
    return invalid("--discovery-srv: DNS discovery is not supported; list the members with --endpoints");
  config->without_effect.push_back(name);
  return {};
}

Status unknown_word(const std::string& word) {
  const size_t dashes = std::min(word.find_first_not_of('-'), word.size());
  if (dashes == 0)
    return invalid(in_quotes(word) + " is not a flag; flags begin with --, and lists have no spaces");
  std::vector<std::string> names = {"help"};
  for (const GatewayFlag& flag : kGatewayFlags) names.emplace_back(flag.name);
  const std::string flag = word.substr(0, word.find('='));
  const std::string near = nearest(flag.substr(dashes), names);
  return invalid("unknown flag " + in_quotes(flag) +
                 (near.empty() ? "; see quorate gateway --help" : "; did you mean --" + near + "?"));
}

// Boost refuses "--flag=", which scripts produce from an unset variable.
std::vector<po::option> take_empty_value(std::vector<std::string>& arguments) {
  const std::string word = arguments.front();
  if (word.size() < 4 || !word.starts_with("--") || word.find('=') != word.size() - 1) return {};
  arguments.erase(arguments.begin());
  po::option option(word.substr(2, word.size() - 3), {""});
  option.original_tokens = {word};
  return {option};
}

Status parse_flags(const std::vector<std::string>& arguments, GatewayConfig* config) {
  po::options_description known;
  known.add_options()("help,h", "");
  for (const GatewayFlag& flag : kGatewayFlags) {
    auto* value = po::value<std::string>();
    if (std::string_view(flag.default_text) == "false") value->implicit_value("true");
    known.add_options()(flag.name, value);
  }
  std::vector<po::option> options;
  try {
    po::command_line_parser parser(arguments);
    parser.options(known).style(po::command_line_style::unix_style ^ po::command_line_style::allow_guessing);
    options = parser.extra_style_parser(take_empty_value).allow_unregistered().run().options;
  } catch (const po::error& error) {
    return invalid(error.what());
  }
  for (const po::option& option : options) {
    if (option.unregistered || option.position_key >= 0)
      return unknown_word(option.original_tokens.empty() ? "-" : option.original_tokens.front());
    config->help = option.string_key == "help";
    if (config->help) return {};
    const std::string value = option.value.empty() ? "true" : option.value.front();
    if (Status status = set_flag(option.string_key, value, config); !status.ok()) return status;
  }
  for (const GatewayFlag& flag : kGatewayFlags) {
    const auto is_flag = [&flag](const po::option& option) { return option.string_key == flag.name; };
    if (std::any_of(options.begin(), options.end(), is_flag)) continue;
    if (std::string_view(flag.default_text) != "false") (void)set_flag(flag.name, flag.default_text, config);
  }
  return {};
}

Status parse_arguments(std::vector<std::string> arguments, GatewayConfig* config) {
  const std::string taken = take_command(&arguments, {"start", "help"});
  if (taken == "start") return parse_flags(arguments, config);
  config->help = taken == "help" || asks_for_help(arguments);
  if (config->help) return {};
  const std::string command = arguments.empty() ? "" : arguments.front();
  if (command.empty() || command.front() == '-')
    return invalid("the command is missing; use `quorate gateway start [--flag=value ...]`");
  return invalid("unknown command " + in_quotes(command) + "; did you mean `quorate gateway start`?");
}

int fail(const Status& status, int exit_code) {
  write_error("quorate gateway: " + with_cure(status.text()) + "\n");
  return exit_code;
}

int serve(const GatewayConfig& config) {
  block_signals();
  std::unique_ptr<LogSink> opened;
  if (Status status = LogSink::open({}, &opened); !status.ok()) return fail(status, 1);
  // The signal thread uses these until the process ends, which also closes the connections.
  static LogSink* const sink = opened.release();
  static const auto* const log = new plugin::Ref<plugin::Log>(sink->named(kCaller));
  static auto* const loop = new AsioExecutor({.read_threads = 1, .stall_ns = 0});
  handle_signals(
      log->get(),
      [](const char* name) {
        sink->write(LogLevel::kInfo, kCaller, "received signal; shutting down",
                    json_fields({{"signal", name}}));
        loop->post([] { loop->stop(); });
      },
      [] {});
  for (const std::string& flag : config.without_effect)
    sink->write(LogLevel::kWarn, kCaller, "flag has no effect", json_fields({{"flag-name", flag}}));
  TcpProxy proxy(loop, log->get(), config.proxy);
  const Status status = proxy.start();
  if (status.ok()) {
    notify_systemd("READY=1");
    loop->run();
    notify_systemd("STOPPING=1");
  }
  sink->flush(500);
  return status.ok() ? 0 : fail(status, 1);
}

}  // namespace

int run_gateway(const std::vector<std::string>& arguments) {
  GatewayConfig config;
  if (Status status = parse_arguments(arguments, &config); !status.ok()) return fail(status, 2);
  if (config.help) return write_out(gateway_help()) ? 0 : 1;
  return serve(config);
}

}  // namespace quorate::host
