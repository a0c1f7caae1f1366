// What a Connection may offer beside plugin/transport.h; asked for with query(), and optional.
#pragma once

#include <cstdint>

#include "quorate/plugin/transport.h"

namespace quorate::plugin {

// Whether the client may be given more to read. Core applies the same rules to each answer, and waits where
// there is no room: once the bytes are there, the only way to be rid of them is to fail a call.
//
// [loop] Not an object of its own: lives as long as the connection.
class Room {
 public:
  static constexpr const char* kId = "quorate.transport.room/draft";
  // For so many bytes, beside what waits for the client already and the calls that it may still make.
  virtual bool has_room(uint64_t bytes) noexcept = 0;
  // So many of the bytes that were charged stay whatever the client reads, until it ends what they are for:
  // nobody waits for them. Negative: they are gone.
  virtual void keep(int64_t bytes) noexcept = 0;
  // For an answer of which core remembers so much until it has been read: whether one more may begin. They
  // count from then on, until forget(). Who has none may always; of a crowd nobody has a second.
  virtual bool remember(uint64_t bytes) noexcept = 0;
  virtual void forget(uint64_t bytes) noexcept = 0;
  // So many more calls stay open for what is kept, as streams with watches do. Negative: they have ended.
  virtual void keep_calls(int64_t calls) noexcept = 0;
  // Calls that the client may have open now. Where TransportLimits has no limit it grows with those that are
  // kept, and a transport that has named one to the client follows it.
  virtual uint64_t most_calls() const noexcept = 0;

 protected:
  ~Room() = default;
};

// Null where there is no connection, or it has none.
inline Room* room_of(Connection* connection) {
  return connection == nullptr ? nullptr : static_cast<Room*>(connection->query(Room::kId));
}

}  // namespace quorate::plugin
