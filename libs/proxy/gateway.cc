#include "libs/proxy/gateway.h"

#include <algorithm>

#include "libs/command_line/command_line.h"
#include "libs/io/log/log.h"
#include "libs/process/notify.h"
#include "libs/process/output.h"
#include "libs/process/signals.h"
#include "libs/process/startup_errors.h"
#include "libs/proxy/tcp_proxy.h"
#include "libs/settings/config_urls.h"
#include "libs/settings/flags_parse.h"
#include "libs/settings/flags_values.h"
#include "libs/settings/srv.h"

namespace quorate::host {
namespace {

using command_line::Token;
using plugin::LogLevel;
using plugin::Status;

constexpr char kCaller[] = "host/gateway";

struct GatewayFlag {
  const char* name;
  const char* default_text;
  const char* help;

  bool is_switch() const { return std::string_view(default_text) == "false"; }
};

constexpr GatewayFlag kGatewayFlags[] = {
    {"listen-addr", "127.0.0.1:23790", "The host:port that clients connect to."},
    {"endpoints", "127.0.0.1:2379",
     "The members' client addresses or URLs, comma-separated. May be repeated."},
    {"retry-delay", "1m0s", "The time between probes of an unreachable member."},
    {"dial-timeout", "2s", "How long to wait for a member to accept a connection before trying the next."},
    {"discovery-srv", "", "A DNS domain whose SRV records list the members, in place of --endpoints."},
    {"discovery-srv-name", "", "A suffix of the service name in those records."},
    {"insecure-discovery", "false", "Also use the records of members without TLS, _etcd-client._tcp."},
    {"trusted-ca-file", "", "Without effect: TLS passes through unchanged, and clients verify the members."},
};

struct GatewayConfig {
  TcpProxyOptions proxy;
  SrvQuery discovery{.service = "etcd-client", .also_plaintext = false};  // no domain: none
  std::vector<std::string> without_effect;                                // flags that were given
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
  if (name == "discovery-srv") {
    config->discovery.domain = value;
    return {};
  }
  if (name == "discovery-srv-name") config->discovery.suffix = value;
  if (name == "insecure-discovery") config->discovery.also_plaintext = parse_bool(value).value_or(false);
  if (!value.empty()) config->without_effect.push_back(name);
  return {};
}

// Replaces the endpoints with those that DNS lists.
Status discover_endpoints(GatewayConfig* config) {
  std::erase_if(config->without_effect, [](const std::string& flag) { return flag != "trusted-ca-file"; });
  std::vector<std::string> urls;
  if (Status status = discover_urls(config->discovery, &urls); !status.ok())
    return invalid(
        std::string("--discovery-srv: ") + status.text() +
        (config->discovery.also_plaintext ? "" : ". Members without TLS need --insecure-discovery"));
  std::vector<std::string>& endpoints = config->proxy.endpoints;
  endpoints.clear();
  for (const std::string& url : urls) {
    if (!add_endpoints(url, &endpoints).ok())
      return invalid("--discovery-srv: an SRV record for " + config->discovery.names() +
                     " has the invalid target " + in_quotes(url) + "; correct the record");
  }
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

Status parse_flags(const std::vector<std::string>& arguments, GatewayConfig* config) {
  std::vector<command_line::FlagSyntax> known = {{"help", false, 'h'}};
  for (const GatewayFlag& flag : kGatewayFlags) known.push_back({flag.name, !flag.is_switch()});
  const std::vector<Token> tokens = command_line::scan(arguments, known);
  if (!tokens.empty() && tokens.back().kind == Token::kMissingValue)
    return invalid("the required argument for option '" + tokens.back().word + "' is missing");
  for (size_t i = 0; i < tokens.size(); ++i) {
    const Token& token = tokens[i];
    if (token.kind == Token::kEndOfFlags) continue;
    // Two forms that only the gateway takes: "-help", and "--insecure-discovery VALUE".
    config->help =
        token.name == "help" || (token.kind == Token::kUnknownFlag && token.word.starts_with("-h"));
    if (config->help) return {};
    if (token.kind != Token::kFlag) return unknown_word(token.word);
    const bool value_follows = token.word == "--insecure-discovery" && i + 1 < tokens.size() &&
                               tokens[i + 1].kind == Token::kOperand;
    const std::string& value = value_follows ? tokens[++i].word : token.value;
    if (Status status = set_flag(token.name, value, config); !status.ok()) return status;
  }
  for (const GatewayFlag& flag : kGatewayFlags) {
    if (!flag.is_switch() && std::ranges::count(tokens, flag.name, &Token::name) == 0)
      (void)set_flag(flag.name, flag.default_text, config);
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
  if (!config.discovery.domain.empty()) {
    if (Status status = discover_endpoints(&config); !status.ok()) return fail(status, 1);
  }
  return serve(config);
}

}  // namespace quorate::host
