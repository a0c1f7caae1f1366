#include "server/state/change_log.h"

#include "api/messages.h"
#include "raft/config.h"
#include "server/state/entry.h"
#include "telemetry/etcd_phrase.h"
#include "telemetry/log.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

void log_alarms(Log& log, std::string_view request, const Outcome& outcome) {
  wire::Arena arena;
  api::AlarmRequest asked;
  if (wire::decode(&asked, request, arena) != wire::DecodeError::kNone) return;
  const bool raised = asked.action == api::AlarmRequest::AlarmAction::kActivate;
  if (!raised && asked.action != api::AlarmRequest::AlarmAction::kDeactivate) return;
  for (const Alarms::Alarm& alarm : outcome.alarms) {
    const std::string_view name = wire::kEnumTable<api::AlarmType>->name_of(static_cast<int32_t>(alarm.type));
    const bool is_over_quota = raised && alarm.type == api::AlarmType::kNoSpace;
    log_at(&log, raised ? LogLevel::kWarn : LogLevel::kInfo, raised ? "alarm raised" : "alarm disarmed",
           {{"alarm", name},
            {"member-id", MemberId(alarm.member)},
            telemetry::etcd_phrase(is_over_quota ? "message exceeded backend quota; raising alarm" : "")});
  }
}

void log_members(Log& log, const raft::Entry& entry) {
  const std::optional<raft::ConfChange> change = raft::decode_conf_change(entry.data);
  if (!change) return;
  MemberInfo told;
  if (!change->context.empty()) decode_member({change->context.chars(), change->context.size()}, &told);

  for (const raft::ChangeItem& item : change->items) {
    using Kind = raft::ChangeItem::Kind;
    if (item.kind == Kind::kRemove) {
      log_info(&log, "removed member", {{"removed-remote-peer-id", item.member}});
    } else if (item.kind == Kind::kUpdate) {
      log_info(&log, "updated member",
               {{"updated-remote-peer-id", item.member}, {"updated-remote-peer-urls", told.peer_urls}});
    } else if (!told.name.empty()) {  // has started, so it was there before
      log_info(&log, "promote member", {{"promoted-member-id", item.member}});
    } else {
      log_info(&log, "added member",
               {{"added-peer-id", item.member},
                {"added-peer-peer-urls", told.peer_urls},
                {"added-peer-is-learner", item.kind == Kind::kAddLearner}});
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
    log_info(&log, "finished scheduled compaction", {{"compact-revision", revision}});
  });
}

}  // namespace quorate::server
