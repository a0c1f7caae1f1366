#include "mvcc/read/key_cursor.h"

namespace quorate::mvcc {

std::shared_ptr<Cursor> KeyCursor::hand_over() {
  shrink();
  return Cursor::hand_over();
}

void KeyCursor::begin_measuring() {
  only_count_ = query_.count_only;
  // The index knows the count between two entries, but not within one.
  only_count_&& position_.sub == 0 ? begin_count() : look();
}

void KeyCursor::look() {
  const auto take = [this](const FoundKey& found) {
    totals_.more = query_.limit > 0 && totals_.records == query_.limit;
    if (!totals_.more) add(found, query_.max_bytes);
    return !totals_.more;
  };
  const Looked result = look_at_slice([] { return false; }, take);
  if (result == Looked::kPaused) return go_on([this] { look(); });
  result == Looked::kEnough ? begin_count() : looked();
}

void KeyCursor::gather_rest() {
  size_t seen = 0;
  bool full = false, paused = false;
  store_.index.scan_since(rest_, totals_.read_revision, [&](KeyEntry& entry) {
    FoundKey found{&entry, {}};
    paused = seen++ == kScanSlice;
    full = read_ == totals_.records;
    if (!paused && !full) {
      if (!sees(entry, &found.version) || (plan_.filtered && !passes_filters(query_, found.version)))
        return true;
      full = !gather(found);
      if (!full) return true;
    }
    resume_ = entry.key();
    return false;
  });
  if (paused || full) rest_ = query_.interval.rest(resume_);
  if (paused && !full) return go_on([this] { gather_rest(); });
  gathered();
}

// Thousands of cursors may wait, and their keys are cheap to find again.
void KeyCursor::shrink() {
  if (ahead_.empty() || read_ == totals_.records) return;
  if (read_ != 0) seek(ahead_[static_cast<size_t>(read_)].entry->key());
  ahead_ = std::vector<FoundKey>();
}

void KeyCursor::seek(std::string_view key) {
  resume_ = key;
  rest_ = query_.interval.rest(resume_);
}

}  // namespace quorate::mvcc
