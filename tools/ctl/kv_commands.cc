// Keys, transactions and leases.
#include <unistd.h>

#include <thread>

#include "tools/ctl/context.h"
#include "tools/ctl/long_call.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using Clock = std::chrono::steady_clock;

int64_t revision_flag(const Arguments& arguments, std::string_view flag) {
  return std::max<int64_t>(arguments.integer(flag), 0);
}

pb::RangeRequest range_request(const Arguments& arguments) {
  forbid_both(arguments, "keys-only", "count-only");
  const client::KeyRange keys = key_range(arguments);
  pb::RangeRequest request;
  request.set_key(keys.key);
  request.set_range_end(keys.end);
  request.set_serializable(choose("--consistency", arguments.text("consistency"), {"l", "s"}) == 1);
  request.set_limit(arguments.integer("limit"));
  request.set_revision(revision_flag(arguments, "rev"));
  request.set_keys_only(arguments.boolean("keys-only"));
  request.set_count_only(arguments.boolean("count-only"));
  if (const std::string target = upper_case(arguments.text("sort-by")); !target.empty())
    request.set_sort_target(static_cast<pb::RangeRequest::SortTarget>(
        choose("--sort-by", target, {"KEY", "VERSION", "CREATE", "MODIFY", "VALUE"})));
  if (const std::string order = upper_case(arguments.text("order")); !order.empty()) {
    // Keys are ascending anyway. Asking for it would make the server read past the limit.
    if (choose("--order", order, {"ASCEND", "DESCEND"}) == 1)
      request.set_sort_order(pb::RangeRequest::DESCEND);
    else if (request.sort_target() != pb::RangeRequest::KEY)
      request.set_sort_order(pb::RangeRequest::ASCEND);
  }
  for (const auto& [min, max] :
       {std::pair("min-create-rev", "max-create-rev"), {"min-mod-rev", "max-mod-rev"}}) {
    if (arguments.integer(max) > 0 && arguments.integer(min) > arguments.integer(max))
      throw Failure(kUnsupported, join({"--", min, " is greater than --", max}, ""));
  }
  request.set_min_create_revision(revision_flag(arguments, "min-create-rev"));
  request.set_max_create_revision(revision_flag(arguments, "max-create-rev"));
  request.set_min_mod_revision(revision_flag(arguments, "min-mod-rev"));
  request.set_max_mod_revision(revision_flag(arguments, "max-mod-rev"));
  return request;
}

pb::PutRequest put_request(const Arguments& arguments, bool may_read_stdin) {
  pb::PutRequest request;
  request.set_key(arguments.operands[0]);
  request.set_lease(parse_lease(arguments.text("lease")));
  request.set_prev_kv(arguments.boolean("prev-kv"));
  request.set_ignore_value(arguments.boolean("ignore-value"));
  request.set_ignore_lease(arguments.boolean("ignore-lease"));
  if (arguments.operands.size() > 1) {
    if (request.ignore_value())
      throw Failure(kBadArguments, "a value cannot be combined with --ignore-value");
    request.set_value(arguments.operands[1]);
  } else if (!request.ignore_value()) {
    if (may_read_stdin) request.set_value(read_stdin());
    if (request.value().empty())
      throw Failure(kBadArguments, "no value for the key " + go_quote(request.key()) +
                                       "; give it after the key" +
                                       (may_read_stdin ? " or on standard input" : ""));
  }
  return request;
}

pb::DeleteRangeRequest delete_request(const Arguments& arguments) {
  const client::KeyRange keys = key_range(arguments);
  // `del a b` is easily taken for two keys. A script has nobody who could react.
  if (arguments.operands.size() > 1 && !arguments.boolean("range") && isatty(STDERR_FILENO) != 0) {
    print_error("Warning: deleting all keys from " + go_quote(keys.key) + " up to " + go_quote(keys.end) +
                " in 2 seconds. Press Ctrl-C to cancel; --range skips this delay.\n");
    std::this_thread::sleep_for(std::chrono::seconds(2));
  }
  pb::DeleteRangeRequest request;
  request.set_key(keys.key);
  request.set_range_end(keys.end);
  request.set_prev_kv(arguments.boolean("prev-kv"));
  return request;
}

// TARGET("KEY") OPERATOR "VALUE"
pb::Compare parse_compare(std::string_view line) {
  constexpr char kForm[] = R"(expected a comparison such as value("key") = "text")";
  const size_t open = line.find('(');
  if (open == line.npos) throw Failure(kInvalidInput, kForm);
  const std::string_view name = trimmed(line.substr(0, open));
  std::string_view rest = trimmed(line.substr(open + 1));
  const std::optional<std::string> key = take_quoted(&rest);
  if (!key || !trimmed(rest).starts_with(')')) throw Failure(kInvalidInput, kForm);
  rest = trimmed(rest).substr(1);
  const std::string_view relation = rest.substr(0, rest.find_first_of("\"`"));
  rest.remove_prefix(relation.size());
  const std::optional<std::string> operand = take_quoted(&rest);
  if (!operand || !rest.empty()) throw Failure(kInvalidInput, kForm);

  pb::Compare compare;
  compare.set_key(*key);
  compare.set_result(static_cast<pb::Compare::CompareResult>(
      choose("the operator", trimmed(relation), {"=", ">", "<", "!="}, kInvalidInput)));
  // In the order of the enum, long and short.
  const std::vector<std::string> targets = {"version", "create", "mod", "value", "lease",
                                            "ver",     "c",      "m",   "val"};
  compare.set_target(
      static_cast<pb::Compare::CompareTarget>(choose("the target", name, targets, kInvalidInput) % 5));
  if (compare.target() == pb::Compare::VALUE) {
    compare.set_value(*operand);
  } else if (compare.target() == pb::Compare::LEASE) {
    compare.set_lease(parse_lease(*operand));
  } else {
    const std::optional<int64_t> number = to_int(*operand);
    if (!number) throw Failure(kInvalidInput, go_quote(*operand) + " is not a number");
    if (compare.target() == pb::Compare::VERSION) compare.set_version(*number);
    if (compare.target() == pb::Compare::CREATE) compare.set_create_revision(*number);
    if (compare.target() == pb::Compare::MOD) compare.set_mod_revision(*number);
  }
  return compare;
}

pb::RequestOp parse_operation(std::string_view line) {
  static const Program program = line_program({"get", "put", "del"});
  const std::optional<std::vector<std::string>> words = split_words(line);
  if (!words) throw Failure(kInvalidInput, "a quoted string is malformed");
  const Arguments arguments = parse(program, *words);
  if (arguments.command == nullptr || arguments.boolean("help"))
    throw Failure(kInvalidInput, "expected get, put or del");
  if (arguments.command->name == "put" && arguments.given("ttl"))
    throw Failure(kInvalidInput, "a transaction cannot grant a lease; run `lease grant`, and use --lease");
  pb::RequestOp operation;
  if (arguments.command->name == "get") *operation.mutable_request_range() = range_request(arguments);
  if (arguments.command->name == "put") *operation.mutable_request_put() = put_request(arguments, false);
  if (arguments.command->name == "del") *operation.mutable_request_delete_range() = delete_request(arguments);
  return operation;
}

// Passes the lines up to a blank one to `add`.
void read_section(const Arguments& arguments, const std::string& prompt,
                  const std::function<void(std::string_view)>& add) {
  if (arguments.boolean("interactive")) print(prompt + ":\n");
  std::optional<std::string> line;
  try {
    while ((line = read_line()) && !trimmed(*line).empty()) add(trimmed(*line));
  } catch (const Failure& failure) {
    throw Failure(failure.exit_code() == kError ? kInvalidInput : failure.exit_code(),
                  "in the line " + go_quote(line.value_or("")) + ": " + failure.what());
  }
  // Input that was cut off must not run as a shorter transaction.
  if (!line) throw Failure(kInvalidInput, "the input ended early; a blank line must follow the " + prompt);
}

// Retries until `deadline` while members are unavailable. The TTL is 0 if the lease has ended.
pb::LeaseKeepAliveResponse renew(const Context& context, int64_t id, Clock::time_point deadline) {
  pb::LeaseKeepAliveRequest request;
  request.set_id(id);
  while (true) {
    const auto left = std::chrono::ceil<client::Duration>(deadline - Clock::now());
    // Half of the time, so that a member that hangs leaves the rest to another.
    const client::Duration limit =
        std::min(std::max(left / 2, client::Duration(500)), client::Duration(5000));
    auto stream = context.connection()->stream("/etcdserverpb.Lease/LeaseKeepAlive", {.timeout = limit});
    pb::LeaseKeepAliveResponse response;
    if (stream.ok()) (*stream)->write(request);
    if (stream.ok() && (*stream)->read(response)) return response;
    const client::Status status = stream.ok() ? (*stream)->status() : stream.status();
    const bool is_transient =
        status.code == client::Code::kUnavailable || status.code == client::Code::kDeadlineExceeded ||
        (status.code == client::Code::kUnauthenticated && !context.connection()->options().user.empty());
    if (!is_transient || Clock::now() >= deadline) check(status, kBadConnection);
    if (Clock::now() >= deadline)
      throw Failure(kBadConnection, "the server ended the stream without a response");
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

pb::PutResponse put_with_ttl(const Context& context, const Arguments& arguments) {
  if (arguments.integer("ttl") < 1) throw Failure(kBadArguments, "--ttl must be at least 1 second");
  if (arguments.given("lease") || arguments.boolean("ignore-lease"))
    throw Failure(kBadArguments, "--ttl grants a new lease; leave out --lease and --ignore-lease");
  pb::PutRequest request = put_request(arguments, true);
  pb::LeaseGrantRequest grant;
  grant.set_ttl(arguments.integer("ttl"));
  request.set_lease(context.call<pb::LeaseGrantResponse>("Lease/LeaseGrant", grant).id());
  pb::PutResponse response;
  const client::Status status = context.try_call("KV/Put", request, response);
  // If the put may have been applied, revoking its lease would delete the key.
  if (!status.ok() && !status.outcome_unknown) {
    pb::LeaseRevokeRequest revoke;
    revoke.set_id(request.lease());
    pb::LeaseRevokeResponse revoked;
    const client::Status result = context.try_call("Lease/LeaseRevoke", revoke, revoked);
    if (!result.ok() && result.code != client::Code::kNotFound)
      print_error("Warning: the unused lease " + format_lease(revoke.id()) +
                  " stays until it expires: " + describe(result) + "\n");
  }
  check(status);
  return response;
}

}  // namespace

int get(const Arguments& arguments) {
  const pb::RangeRequest request = range_request(arguments);
  const Context context(arguments);
  const Printer::Format format = context.printer().format();
  const bool values_only = arguments.boolean("print-value-only");
  if (request.count_only() && format != Printer::Format::kFields)
    throw Failure(kBadArguments, "--count-only requires --write-out=fields");
  if (values_only && format != Printer::Format::kSimple)
    throw Failure(kBadArguments, "--print-value-only requires --write-out=simple");

  pb::RangeResponse response;
  if (arguments.boolean("stream")) {
    const client::CallOptions options{.timeout = context.connection()->options().request_timeout};
    const auto stream = value_of(context.stream("KV/RangeStream", request, options));
    for (pb::RangeStreamResponse part; stream->read(part);) response.MergeFrom(part.range_response());
    check(stream->status());
  } else {
    check(context.try_call("KV/Range", request, response));
  }
  context.printer().range(response, values_only);
  return 0;
}

int put(const Arguments& arguments) {
  const Context context(arguments);  // a password comes before the value on standard input
  context.printer().put(arguments.given("ttl")
                            ? put_with_ttl(context, arguments)
                            : context.call<pb::PutResponse>("KV/Put", put_request(arguments, true)));
  return 0;
}

int del(const Arguments& arguments) {
  const Context context(arguments);
  context.printer().del(context.call<pb::DeleteRangeResponse>("KV/DeleteRange", delete_request(arguments)));
  return 0;
}

int txn(const Arguments& arguments) {
  const Context context(arguments);
  pb::TxnRequest request;
  read_section(arguments, "compares",
               [&](std::string_view line) { *request.add_compare() = parse_compare(line); });
  read_section(arguments, "success requests (get, put, del)",
               [&](std::string_view line) { *request.add_success() = parse_operation(line); });
  read_section(arguments, "failure requests (get, put, del)",
               [&](std::string_view line) { *request.add_failure() = parse_operation(line); });
  // A surplus blank line moves requests into the next section, or past the last one.
  constexpr char kCure[] = "; end each of the three sections with exactly one blank line";
  if (has_pending_input())
    throw Failure(kInvalidInput, std::string("more text follows the failure requests") + kCure);
  if (request.compare().empty() && request.success().empty() && !request.failure().empty())
    throw Failure(kInvalidInput,
                  std::string("there are only failure requests, which would never run") + kCure);
  context.printer().txn(context.call<pb::TxnResponse>("KV/Txn", request));
  return 0;
}

int compaction(const Arguments& arguments) {
  const std::optional<int64_t> revision = to_int(arguments.operands[0]);
  if (!revision)
    throw Failure(kError, "the revision " + go_quote(arguments.operands[0]) + " is not a number");
  pb::CompactionRequest request;
  request.set_revision(*revision);
  request.set_physical(arguments.boolean("physical"));
  pb::CompactionResponse response;
  check(call_while_alive(Context(arguments), arguments, "KV/Compact", request, response, true));
  print("compacted revision " + std::to_string(*revision) + "\n");
  return 0;
}

int lease_grant(const Arguments& arguments) {
  const std::optional<int64_t> ttl = to_int(arguments.operands[0]);
  if (!ttl)
    throw Failure(kBadArguments,
                  "the TTL " + go_quote(arguments.operands[0]) + " is not a number of seconds");
  pb::LeaseGrantRequest request;
  request.set_ttl(*ttl);
  const Context context(arguments);
  pb::LeaseGrantResponse response;
  check(context.try_call("Lease/LeaseGrant", request, response), kError, "failed to grant lease");
  context.printer().lease(response);
  return 0;
}

int lease_revoke(const Arguments& arguments) {
  pb::LeaseRevokeRequest request;
  request.set_id(parse_lease(arguments.operands[0]));
  const Context context(arguments);
  pb::LeaseRevokeResponse response;
  check(context.try_call("Lease/LeaseRevoke", request, response), kError, "failed to revoke lease");
  context.printer().confirmation(response, "lease " + format_lease(request.id()) + " revoked");
  return 0;
}

int lease_timetolive(const Arguments& arguments) {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(parse_lease(arguments.operands[0]));
  request.set_keys(arguments.boolean("keys"));
  const Context context(arguments);
  context.printer().lease(
      context.call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", request, {}, kBadConnection),
      request.keys());
  return 0;
}

int lease_list(const Arguments& arguments) {
  const Context context(arguments);
  context.printer().leases(context.call<pb::LeaseLeasesResponse>(
      "Lease/LeaseLeases", pb::LeaseLeasesRequest(), {}, kBadConnection));
  return 0;
}

int lease_keep_alive(const Arguments& arguments) {
  const int64_t id = parse_lease(arguments.operands[0]);
  const bool once = arguments.boolean("once");
  const Context context(arguments);
  const client::Duration timeout = context.connection()->options().request_timeout;
  Clock::time_point deadline = Clock::now() + timeout;
  for (auto response = renew(context, id, deadline); response.ttl() > 0;
       response = renew(context, id, deadline)) {
    context.printer().lease(response);
    if (once) return 0;
    constexpr int64_t kYear = 365 * 24 * 3600;  // a longer one would overflow the clock
    const client::Duration ttl = std::chrono::seconds(std::min(response.ttl(), kYear));
    deadline = Clock::now() + std::max(ttl, timeout);
    std::this_thread::sleep_for(ttl / 3);
  }
  if (once) throw Failure(kBadConnection, "etcdserver: requested lease not found");
  if (context.printer().format() == Printer::Format::kSimple)
    print("lease " + format_lease(id) + " expired or revoked.\n");
  return kBadConnection;
}

}  // namespace quorate::ctl
