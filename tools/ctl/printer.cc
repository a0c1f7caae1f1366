#include "tools/ctl/printer.h"

#include <utility>

#include "quorate/client/client.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using google::protobuf::FieldDescriptor;
using std::to_string;

const char* text_of(bool value) { return value ? "true" : "false"; }

// Concatenates what `format` makes of each item.
template <typename Items, typename Format>
std::string each(const Items& items, const Format& format, std::string_view separator = "") {
  std::string out;
  bool is_first = true;
  for (const auto& item : items)
    out.append(std::exchange(is_first, false) ? "" : separator).append(format(item));
  return out;
}

std::string joined(const google::protobuf::RepeatedPtrField<std::string>& texts, std::string_view separator) {
  return join({texts.begin(), texts.end()}, separator);
}

// Go writes a list that nothing was appended to as null.
template <typename Items, typename Format>
std::string json_list(const Items& items, const Format& format) {
  return items.empty() ? "null" : "[" + each(items, format, ",") + "]";
}

std::string json(const Message& message, bool hex_ids = false);

// `index` is -1 for a field that is not repeated.
std::string json_value(const Message& message, const FieldDescriptor* field, int index, bool hex_ids) {
  const auto& r = *message.GetReflection();
  const bool single = index < 0;
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return json(single ? r.GetMessage(message, field) : r.GetRepeatedMessage(message, field, index),
                  hex_ids);
    case FieldDescriptor::CPPTYPE_STRING: {
      const std::string text =
          single ? r.GetString(message, field) : r.GetRepeatedString(message, field, index);
      return field->type() == FieldDescriptor::TYPE_BYTES ? '"' + base64(text) + '"' : json_quote(text);
    }
    // No response repeats a number.
    case FieldDescriptor::CPPTYPE_UINT64:
      if (hex_ids && upper_case(field->name()).ends_with("ID"))
        return '"' + hex(r.GetUInt64(message, field)) + '"';
      return to_string(r.GetUInt64(message, field));
    case FieldDescriptor::CPPTYPE_INT64:
      return to_string(r.GetInt64(message, field));
    case FieldDescriptor::CPPTYPE_UINT32:
      return to_string(r.GetUInt32(message, field));
    case FieldDescriptor::CPPTYPE_ENUM:
      return to_string(r.GetEnumValue(message, field));
    case FieldDescriptor::CPPTYPE_BOOL:
      return text_of(r.GetBool(message, field));
    default:
      return "null";
  }
}

// The members of an object, each followed by a comma. This is Go's JSON for generated structs, not
// protobuf's: numbers and enums are numbers, and names are as declared.
std::string json_members(const Message& message, bool hex_ids = false) {
  std::vector<const FieldDescriptor*> present;
  message.GetReflection()->ListFields(message, &present);
  std::string out;
  for (const FieldDescriptor* field : present) {
    const bool is_choice = field->containing_oneof() != nullptr;
    out.append(is_choice ? "\"Response\":{\"" : "\"").append(field->name()).append("\":");
    if (field->is_repeated()) {
      const int size = message.GetReflection()->FieldSize(message, field);
      for (int i = 0; i < size; ++i)
        out.append(i == 0 ? "[" : ",").append(json_value(message, field, i, hex_ids));
      out += ']';
    } else {
      out += json_value(message, field, -1, hex_ids);
    }
    out += is_choice ? "}," : ",";
  }
  return out;
}

std::string json(const Message& message, bool hex_ids) {
  std::string out = "{" + json_members(message, hex_ids);
  if (out.back() == ',') out.pop_back();
  return out + "}";
}

// Lease responses have the header's members as their own.
std::string lease_json(const pb::ResponseHeader& header, const std::string& members) {
  return "{" + json_members(header) + members + "}";
}

template <typename Response>
std::string endpoints_json(const std::vector<FromEndpoint<Response>>& endpoints, const std::string& name) {
  return json_list(endpoints, [&](const auto& one) {
    return "{\"Endpoint\":" + json_quote(one.endpoint) + ",\"" + name + "\":" + json(one.response) + "}";
  });
}

std::string permission_line(const authpb::Permission& permission) {
  const std::string &key = permission.key(), &end = permission.range_end();
  if (end.empty()) return "\t" + key + "\n";
  const bool is_prefix = !key.empty() && client::KeyRange::prefix(key).end == end;
  return "\t[" + key + ", " + (end == kNoEnd ? "<open ended>" : end + ")") +
         (is_prefix ? " (prefix " + key + ")\n" : "\n");
}

}  // namespace

std::string field(std::string_view name, std::string_view value) {
  return std::string("\"").append(name).append("\" : ").append(value).append("\n");
}

std::string comma_separated(const std::vector<Row>& rows) {
  return each(rows, [](const Row& row) { return join(row, ", ") + "\n"; });
}

Printer::Printer(const Arguments& arguments)
    : name_(arguments.text("write-out")), hex_(arguments.boolean("hex")) {
  const std::vector<std::string> names = {"simple", "json", "fields", "table", "protobuf"};
  format_ = static_cast<Format>(choose("--write-out", name_, names));
}

void Printer::show(const Forms& forms) const {
  if (format_ == Format::kSimple) return print(forms.simple());
  if (format_ == Format::kFields && forms.fields) return print(forms.fields());
  if (format_ == Format::kTable && forms.table) return print(forms.table());
  if (format_ == Format::kJson && forms.json) return print(forms.json() + "\n");
  if (format_ == Format::kJson && forms.message != nullptr) return print(json(*forms.message) + "\n");
  if (format_ == Format::kProtobuf && forms.message != nullptr)
    return print(forms.message->SerializeAsString());
  throw Failure(kUnsupported, name_ + " not supported as output format");
}

void Printer::text(const Message& response, const std::string& simple) const {
  show({&response, [&] { return simple.empty() ? "" : simple + "\n"; }});
}

std::string Printer::member_id(uint64_t id) const { return hex_ ? hex(id) : to_string(id); }
std::string Printer::lease_id(int64_t id) const { return hex_ ? format_lease(id) : to_string(id); }

std::string Printer::fields(const pb::ResponseHeader& header) const {
  return field("ClusterID", member_id(header.cluster_id())) +
         field("MemberID", member_id(header.member_id())) +
         (header.revision() > 0 ? field("Revision", to_string(header.revision())) : "") +
         field("RaftTerm", to_string(header.raft_term()));
}

// ---- Keys

std::string Printer::simple(const mvccpb::KeyValue& kv, bool value_only) const {
  const auto line = [&](const std::string& bytes) {
    return (hex_ ? each(bytes, [](unsigned char c) { return "\\x" + hex(c, 2); }) : bytes) + "\n";
  };
  return (value_only ? "" : line(kv.key())) + line(kv.value());
}

std::string Printer::simple(const pb::RangeResponse& response, bool values_only) const {
  return each(response.kvs(), [&](const auto& kv) { return simple(kv, values_only); });
}

std::string Printer::simple(const pb::PutResponse& response) const {
  return "OK\n" + (response.has_prev_kv() ? simple(response.prev_kv()) : "");
}

std::string Printer::simple(const pb::DeleteRangeResponse& response) const {
  return to_string(response.deleted()) + "\n" +
         each(response.prev_kvs(), [&](const auto& kv) { return simple(kv); });
}

std::string Printer::fields(const mvccpb::KeyValue& kv, const std::string& prefix) const {
  return field(prefix + "Key", go_quote(kv.key())) +
         field(prefix + "CreateRevision", to_string(kv.create_revision())) +
         field(prefix + "ModRevision", to_string(kv.mod_revision())) +
         field(prefix + "Version", to_string(kv.version())) + field(prefix + "Value", go_quote(kv.value())) +
         field(prefix + "Lease", lease_id(kv.lease()));
}

std::string Printer::fields(const pb::RangeResponse& response) const {
  return fields(response.header()) + each(response.kvs(), [&](const auto& kv) { return fields(kv, ""); }) +
         field("More", text_of(response.more())) + field("Count", to_string(response.count()));
}

std::string Printer::fields(const pb::PutResponse& response) const {
  return fields(response.header()) + (response.has_prev_kv() ? fields(response.prev_kv(), "Prev") : "");
}

std::string Printer::fields(const pb::DeleteRangeResponse& response) const {
  return fields(response.header()) + field("Deleted", to_string(response.deleted())) +
         each(response.prev_kvs(), [&](const auto& kv) { return fields(kv, "Prev"); });
}

void Printer::range(const pb::RangeResponse& response, bool values_only) const {
  show({&response, [&] { return simple(response, values_only); }, [&] { return fields(response); }});
}

void Printer::put(const pb::PutResponse& response) const {
  show({&response, [&] { return simple(response); }, [&] { return fields(response); }});
}

void Printer::del(const pb::DeleteRangeResponse& response) const {
  show({&response, [&] { return simple(response); }, [&] { return fields(response); }});
}

void Printer::txn(const pb::TxnResponse& response) const {
  const auto results = [&](const auto& format) {
    return each(response.responses(), [&](const pb::ResponseOp& op) {
      if (op.has_response_range()) return format(op.response_range());
      return op.has_response_put() ? format(op.response_put()) : format(op.response_delete_range());
    });
  };
  Forms forms{&response};
  forms.simple = [&] {
    return (response.succeeded() ? "SUCCESS\n" : "FAILURE\n") +
           results([this](const auto& result) { return "\n" + this->simple(result); });
  };
  forms.fields = [&] {
    return fields(response.header()) + field("Succeeded", text_of(response.succeeded())) +
           results([this](const auto& result) { return this->fields(result); });
  };
  show(forms);
}

void Printer::watch(const pb::WatchResponse& response) const {
  const auto type = [](const mvccpb::Event& event) { return mvccpb::Event::EventType_Name(event.type()); };
  Forms forms{&response};
  forms.simple = [&] {
    return each(response.events(), [&](const mvccpb::Event& event) {
      return type(event) + "\n" + (event.has_prev_kv() ? simple(event.prev_kv()) : "") + simple(event.kv());
    });
  };
  forms.fields = [&] {
    return fields(response.header()) + each(response.events(), [&](const mvccpb::Event& event) {
             return field("Type", type(event)) +
                    (event.has_prev_kv() ? fields(event.prev_kv(), "Prev") : "") + fields(event.kv(), "");
           });
  };
  forms.json = [&] {
    const std::string events = json_list(response.events(), [](const Message& event) { return json(event); });
    return "{\"Header\":" + json(response.header()) + ",\"Events\":" + events +
           ",\"CompactRevision\":" + to_string(response.compact_revision()) +
           ",\"Canceled\":" + text_of(response.canceled()) + ",\"Created\":" + text_of(response.created()) +
           ",\"CancelReason\":" + json_quote(response.cancel_reason()) + "}";
  };
  show(forms);
}

// ---- Leases

void Printer::lease(const pb::LeaseGrantResponse& response) const {
  const std::string ttl = to_string(response.ttl());
  show({&response,
        [&] { return "lease " + format_lease(response.id()) + " granted with TTL(" + ttl + "s)\n"; },
        [&] { return fields(response.header()) + field("ID", lease_id(response.id())) + field("TTL", ttl); },
        [&] {
          return lease_json(response.header(), "\"ID\":" + to_string(response.id()) + ",\"TTL\":" + ttl +
                                                   ",\"Error\":" + json_quote(response.error()));
        }});
}

void Printer::lease(const pb::LeaseKeepAliveResponse& response) const {
  const std::string ttl = to_string(response.ttl());
  show({&response,
        [&] { return "lease " + format_lease(response.id()) + " keepalived with TTL(" + ttl + ")\n"; },
        [&] { return fields(response.header()) + field("ID", lease_id(response.id())) + field("TTL", ttl); },
        [&] {
          return lease_json(response.header(), "\"ID\":" + to_string(response.id()) + ",\"TTL\":" + ttl);
        }});
}

void Printer::lease(const pb::LeaseTimeToLiveResponse& response, bool with_keys) const {
  const std::string ttl = to_string(response.ttl()), granted = to_string(response.grantedttl());
  Forms forms{&response};
  forms.simple = [&] {
    const std::string name = "lease " + format_lease(response.id());
    if (response.grantedttl() == 0 && response.ttl() == -1) return name + " already expired\n";
    return name + " granted with TTL(" + granted + "s), remaining(" + ttl + "s)" +
           (with_keys ? ", attached keys([" + joined(response.keys(), " ") + "])\n" : "\n");
  };
  forms.fields = [&] {
    return fields(response.header()) + field("ID", lease_id(response.id())) + field("TTL", ttl) +
           field("GrantedTTL", granted) +
           each(response.keys(), [](const std::string& key) { return field("Key", go_quote(key)); });
  };
  forms.json = [&] {
    const std::string keys =
        json_list(response.keys(), [](const std::string& key) { return '"' + base64(key) + '"'; });
    return lease_json(response.header(), "\"id\":" + to_string(response.id()) + ",\"ttl\":" + ttl +
                                             ",\"granted-ttl\":" + granted + ",\"keys\":" + keys);
  };
  show(forms);
}

void Printer::leases(const pb::LeaseLeasesResponse& response) const {
  Forms forms{&response};
  forms.simple = [&] {
    return "found " + to_string(response.leases_size()) + " leases\n" +
           each(response.leases(), [](const pb::LeaseStatus& one) { return format_lease(one.id()) + "\n"; });
  };
  forms.fields = [&] {
    return fields(response.header()) + each(response.leases(), [&](const pb::LeaseStatus& one) {
             return field("ID", lease_id(one.id()));
           });
  };
  forms.json = [&] {
    const auto object = [](const pb::LeaseStatus& one) { return "{\"id\":" + to_string(one.id()) + "}"; };
    return lease_json(response.header(), "\"leases\":[" + each(response.leases(), object, ",") + "]");
  };
  show(forms);
}

// ---- Members and endpoints

void Printer::member_change(const Message& response, const std::string& simple) const {
  show({&response, [&] { return simple + "\n"; }, {}, [&] { return json(response, hex_); }});
}

void Printer::members(const pb::MemberListResponse& response) const {
  std::vector<Row> rows;
  std::string lines = fields(response.header());
  for (const pb::Member& member : response.members()) {
    rows.push_back({hex(member.id()), member.name().empty() ? "unstarted" : "started", member.name(),
                    joined(member.peerurls(), ","), joined(member.clienturls(), ","),
                    text_of(member.islearner())});
    lines.append(field("ID", member_id(member.id()))).append(field("Name", go_quote(member.name())));
    for (const std::string& url : member.peerurls()) lines += field("PeerURL", go_quote(url));
    for (const std::string& url : member.clienturls()) lines += field("ClientURL", go_quote(url));
    lines.append(field("IsLearner", text_of(member.islearner()))).append("\n");
  }
  show({&response, [&] { return comma_separated(rows); }, [&] { return lines; },
        [&] { return json(response, hex_); },
        [&] {
          return format_table({"ID", "STATUS", "NAME", "PEER ADDRS", "CLIENT ADDRS", "IS LEARNER"}, rows);
        }});
}

void Printer::health(const std::vector<Health>& endpoints) const {
  Forms forms;
  forms.simple = [&] {
    return each(endpoints, [](const Health& one) {
      if (one.error.empty())
        return one.endpoint + " is healthy: successfully committed proposal: took = " + one.took + "\n";
      print_error(one.endpoint + " is unhealthy: failed to commit proposal: " + one.error + "\n");
      return std::string();
    });
  };
  forms.fields = [&] {
    return each(endpoints, [](const Health& one) {
      return field("Endpoint", go_quote(one.endpoint)) + field("Health", text_of(one.error.empty())) +
             field("Took", one.took) + field("Error", one.error) + "\n";
    });
  };
  forms.json = [&] {
    return json_list(endpoints, [](const Health& one) {
      return "{\"endpoint\":" + json_quote(one.endpoint) + ",\"health\":" + text_of(one.error.empty()) +
             ",\"took\":" + json_quote(one.took) +
             (one.error.empty() ? "" : ",\"error\":" + json_quote(one.error)) + "}";
    });
  };
  forms.table = [&] {
    std::vector<Row> rows;
    rows.reserve(endpoints.size());
    for (const Health& one : endpoints)
      rows.push_back({one.endpoint, text_of(one.error.empty()), one.took, one.error});
    return format_table({"ENDPOINT", "HEALTH", "TOOK", "ERROR"}, rows);
  };
  show(forms);
}

void Printer::status(const std::vector<FromEndpoint<pb::StatusResponse>>& endpoints) const {
  std::vector<Row> rows;
  rows.reserve(endpoints.size());
  for (const auto& [endpoint, r] : endpoints) {
    const double used =
        r.dbsize() > 0 ? 100 * static_cast<double>(r.dbsizeinuse()) / static_cast<double>(r.dbsize()) : 100;
    rows.push_back(
        {endpoint, hex(r.header().member_id()), r.version(), r.storageversion(), format_bytes(r.dbsize()),
         format_bytes(r.dbsizeinuse()), to_string(100 - static_cast<int64_t>(used)) + "%",
         format_bytes(r.dbsizequota()), text_of(r.leader() == r.header().member_id()), text_of(r.islearner()),
         to_string(r.raftterm()), to_string(r.raftindex()), to_string(r.raftappliedindex()),
         joined(r.errors(), ", "), r.downgradeinfo().targetversion(), text_of(r.downgradeinfo().enabled())});
  }
  const auto lines = [&](const FromEndpoint<pb::StatusResponse>& one) {
    const pb::StatusResponse& r = one.response;
    return join(
        {fields(r.header()), field("Version", go_quote(r.version())),
         field("StorageVersion", go_quote(r.storageversion())), field("DBSize", to_string(r.dbsize())),
         field("DBSizeInUse", to_string(r.dbsizeinuse())), field("DBSizeQuota", to_string(r.dbsizequota())),
         field("Leader", to_string(r.leader())), field("IsLearner", text_of(r.islearner())),
         field("RaftIndex", to_string(r.raftindex())), field("RaftTerm", to_string(r.raftterm())),
         field("RaftAppliedIndex", to_string(r.raftappliedindex())),
         field("Errors", "[" + joined(r.errors(), " ") + "]"), field("Endpoint", go_quote(one.endpoint)),
         field("DowngradeTargetVersion", go_quote(r.downgradeinfo().targetversion())),
         field("DowngradeEnabled", text_of(r.downgradeinfo().enabled())), "\n"},
        "");
  };
  constexpr char kHeadings[] =
      "ENDPOINT,ID,VERSION,STORAGE VERSION,DB SIZE,IN USE,PERCENTAGE NOT IN USE,QUOTA,IS LEADER,IS LEARNER,"
      "RAFT TERM,RAFT INDEX,RAFT APPLIED INDEX,ERRORS,DOWNGRADE TARGET VERSION,DOWNGRADE ENABLED";
  show({nullptr, [&] { return comma_separated(rows); }, [&] { return each(endpoints, lines); },
        [&] { return endpoints_json(endpoints, "Status"); },
        [&] { return format_table(split(kHeadings, ','), rows); }});
}

void Printer::hashes(const std::vector<FromEndpoint<pb::HashKVResponse>>& endpoints) const {
  std::vector<Row> rows;
  std::string lines;
  for (const auto& [endpoint, response] : endpoints) {
    const Row& row =
        rows.emplace_back(Row{endpoint, to_string(response.hash()), to_string(response.hash_revision())});
    lines.append(fields(response.header())).append(field("Endpoint", go_quote(endpoint)));
    lines.append(field("Hash", row[1])).append(field("HashRevision", row[2])).append("\n");
  }
  show({nullptr, [&] { return comma_separated(rows); }, [&] { return lines; },
        [&] { return endpoints_json(endpoints, "HashKV"); },
        [&] {
          return format_table({"ENDPOINT", "HASH", "HASH REVISION"}, rows);
        }});
}

void Printer::alarms(const pb::AlarmResponse& response) const {
  Forms forms{&response};
  forms.simple = [&] {
    return each(response.alarms(), [](const pb::AlarmMember& one) {
      return "memberID:" + to_string(one.memberid()) + " alarm:" + AlarmType_Name(one.alarm()) + "\n";
    });
  };
  forms.fields = [&] {
    return fields(response.header()) + each(response.alarms(), [&](const pb::AlarmMember& one) {
             return field("MemberID", member_id(one.memberid())) +
                    field("AlarmType", AlarmType_Name(one.alarm())) + "\n";
           });
  };
  show(forms);
}

// ---- Roles

void Printer::role(const std::string& name, const pb::AuthRoleGetResponse& response) const {
  using authpb::Permission;
  const auto all_but = [&](Permission::Type excluded) {
    if (name == "root" && response.perm().empty()) return std::string("\t[, <open ended>\n");
    return each(response.perm(), [&](const Permission& one) {
      return one.permtype() == excluded ? "" : permission_line(one);
    });
  };
  Forms forms{&response};
  forms.simple = [&] {
    return "Role " + name + "\nKV Read:\n" + all_but(Permission::WRITE) + "KV Write:\n" +
           all_but(Permission::READ);
  };
  forms.fields = [&] {
    return fields(response.header()) + each(response.perm(), [](const Permission& one) {
             return field("PermType", " " + Permission::Type_Name(one.permtype())) +
                    field("Key", go_quote(one.key())) + field("RangeEnd", go_quote(one.range_end()));
           });
  };
  show(forms);
}

void Printer::roles(const pb::AuthRoleListResponse& response) const {
  show({&response,
        [&] { return each(response.roles(), [](const std::string& role) { return role + "\n"; }); },
        [&] {
          return fields(response.header()) + "\"Roles\" :" +
                 each(response.roles(), [](const std::string& role) { return " " + go_quote(role); }) + "\n";
        }});
}

}  // namespace quorate::ctl
