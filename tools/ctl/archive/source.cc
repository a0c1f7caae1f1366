#include "tools/ctl/archive/source.h"

#include "tools/ctl/text.h"

namespace quorate::ctl::archive {

void Source::require_history(uint64_t cluster_id, const backup::Position& position) const {
  const std::string revision = std::to_string(position.revision);
  const Head now = head(false);
  if (now.cluster_id != cluster_id) {
    check_access();  // one wrong endpoint does not end a timeline
    throw HistoryBroken("the source is another cluster: " + hex(now.cluster_id));
  }
  if (now.revision < position.revision)
    throw HistoryBroken("the source was restored or wiped: it is at revision " +
                        std::to_string(now.revision) + ", before " + revision);
  const std::optional<int64_t> keys = count_keys(position.revision);
  if (!keys) throw HistoryBroken("the source has compacted the changes after revision " + revision);
  if (*keys != position.keys)
    throw HistoryBroken("the source has another number of keys at revision " + revision +
                        " than its events gave");
}

}  // namespace quorate::ctl::archive
