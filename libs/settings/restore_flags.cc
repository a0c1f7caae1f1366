#include "libs/settings/restore_flags.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

Status read_restore_flags(const Config& config, RestoreOptions* out) {
  const FlagValues& values = config.values;
  *out = {.path = values.text("restore-from"),
          .mark_compacted = values.boolean("mark-compacted"),
          .skip_hash_check = values.boolean("skip-hash-check")};
  if (values.get("bump-revision").given()) out->bump_revision = values.number("bump-revision");
  // Ignoring it would serve an empty store in place of the restored one.
  if (out->path.empty() && values.get("restore-from").source == FlagSource::kFlag)
    return {Code::kInvalid, "--restore-from is empty; name a snapshot, or remove the flag"};

  if (!out->path.empty()) return {};
  if (out->skip_hash_check) return {Code::kInvalid, "--skip-hash-check requires --restore-from"};
  if (!config.node.force_new_cluster && (out->bump_revision.value_or(0) != 0 || out->mark_compacted))
    return {Code::kInvalid,
            "--bump-revision and --mark-compacted require --restore-from or --force-new-cluster"};
  return {};
}

}  // namespace quorate::host
