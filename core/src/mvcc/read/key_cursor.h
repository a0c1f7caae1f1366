// A Range in key order, or a count. It keeps only a place in the index. [loop] Private to mvcc.
#pragma once

#include "mvcc/read/range_cursor.h"

namespace quorate::mvcc {

class KeyCursor final : public Cursor {
 public:
  using Cursor::Cursor;
  std::shared_ptr<Cursor> hand_over() override;

 private:
  void begin_measuring() override;
  void look();
  void looked() override { measured(ReadError::kNone, {}); }
  void gather_rest() override;
  void rewind() override { seek(part_begin_); }
  void shrink() override;
  void seek(std::string_view key);
};

}  // namespace quorate::mvcc
