#include "server/state/change_log.h"

#include "api/ids.h"
#include "api/messages.h"
#include "raft/config.h"
#include "server/state/entry.h"
#include "wire/codec.h"
#include "wire/json.h"

namespace quorate::server {
namespace {

void say(Log& log, LogLevel level, std::string_view message, const std::string& fields) {
  log.write(level, {message.data(), message.size()}, {fields.data(), fields.size()});
}

void log_alarms(Log& log, std::string_view request, const Outcome& outcome) {
  wire::Arena arena;
  api::AlarmRequest asked;
  if (wire::decode(&asked, request, arena) != wire::DecodeError::kNone) return;
  const bool raised = asked.action == api::AlarmRequest::AlarmAction::kActivate;
  if (!raised && asked.action != api::AlarmRequest::AlarmAction::kDeactivate) return;
  for (const Alarms::Alarm& alarm : outcome.alarms) {
    const std::string_view name = wire::kEnumTable<api::AlarmType>->name_of(static_cast<int32_t>(alarm.type));
    say(log, raised ? LogLevel::kWarn : LogLevel::kInfo, raised ? "alarm raised" : "alarm disarmed",
        "{\"alarm\":\"" + std::string(name) + "\",\"member-id\":\"" + api::to_hex(alarm.member) + "\"}");
  }
}

void log_members(Log& log, const raft::Entry& entry) {
  const std::optional<raft::ConfChange> change = raft::decode_conf_change(entry.data);
  if (!change) return;
  MemberInfo told;
  if (!change->context.empty()) decode_member({change->context.chars(), change->context.size()}, &told);
  std::string urls = "-peer-urls\":[";
  for (const std::string& url : told.peer_urls) {
    if (&url != &told.peer_urls.front()) urls += ',';
    wire::append_json_string(url, &urls);
  }
  urls += ']';
  for (const raft::ChangeItem& item : change->items) {
    using Kind = raft::ChangeItem::Kind;
    const std::string id = api::to_hex(item.member.value) + "\"";
    std::string fields = "{\"";
    if (item.kind == Kind::kRemove) {
      fields.append("removed-remote-peer-id\":\"").append(id);
      say(log, LogLevel::kInfo, "removed member", fields + "}");
    } else if (item.kind == Kind::kUpdate) {
      fields.append("updated-remote-peer-id\":\"").append(id).append(",\"updated-remote").append(urls);
      say(log, LogLevel::kInfo, "updated member", fields + "}");
    } else if (!told.name.empty()) {  // has started, so it was there before
      fields.append("promoted-member-id\":\"").append(id);
      say(log, LogLevel::kInfo, "promote member", fields + "}");
    } else {
      fields.append("added-peer-id\":\"").append(id).append(",\"added-peer").append(urls);
      fields.append(",\"added-peer-is-learner\":").append(item.kind == Kind::kAddLearner ? "true" : "false");
      say(log, LogLevel::kInfo, "added member", fields + "}");
    }
  }
}

}  // namespace

void log_change(Log& log, const raft::Entry& entry, const Outcome& outcome, mvcc::Store& store) {
  if (outcome.error || entry.type == raft::EntryType::kNoOp) return;
  if (entry.type != raft::EntryType::kNormal) return log_members(log, entry);
  const std::optional<EntryView> view = decode_entry(entry.data);
  if (!view) return;
  if (view->kind == EntryKind::kAlarm) return log_alarms(log, view->request, outcome);
  if (view->kind != EntryKind::kCompaction) return;
  store.when_scrubbed([&log, revision = store.compacted()] {
    say(log, LogLevel::kInfo, "finished scheduled compaction",
        "{\"compact-revision\":" + std::to_string(revision) + "}");
  });
}

}  // namespace quorate::server
