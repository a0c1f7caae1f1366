// What members call on each other, over any transport. Core's own methods: transports know none of them.
#pragma once

#include <string_view>

namespace quorate::peer {

// A stream that stays open as long as the connection is of use: one Hello up, one Welcome down (hello.h).
// First.
inline constexpr std::string_view kHelloMethod = "/quorate.Peer/Hello";
// A stream of frames (frame.h) up, on the control and the append lane; nothing comes down.
inline constexpr std::string_view kMessagesMethod = "/quorate.Peer/Messages";

// Unary, of the handshake that it names: how many frames have arrived (link.h).
inline constexpr std::string_view kReceivedMethod = "/quorate.Peer/Received";

// Unary: entries for the leader's log, and questions that only the leader can answer
// (server/replication/leader_call.h).
inline constexpr std::string_view kProposeMethod = "/quorate.Peer/Propose";
inline constexpr std::string_view kAskMethod = "/quorate.Peer/Ask";
// Unary: a client's call that the caller cannot carry out (server/rpc/relay.h).
inline constexpr std::string_view kCallMethod = "/quorate.Peer/Call";
// Unary: the next part of that call's response (server/rpc/proxied_response.h).
inline constexpr std::string_view kResponseMethod = "/quorate.Peer/Response";
// Unary: whether a client's call is allowed (server/rpc/relay.h).
inline constexpr std::string_view kAuthorizeMethod = "/quorate.Peer/Authorize";
// Unary: the hash of a member's state at an index (server/integrity/agreement.h).
inline constexpr std::string_view kStateHashMethod = "/quorate.Peer/StateHash";
// Unary: what a member's engine holds of a range of revisions (server/integrity/contents_check.h).
inline constexpr std::string_view kContentsMethod = "/quorate.Peer/Contents";
// Unary: a client's Inspect.Member call, with its messages (api/messages_inspect.h).
inline constexpr std::string_view kInspectMethod = "/quorate.Peer/Inspect";
// Unary: a member's own part of Inspect.Load, with the same messages.
inline constexpr std::string_view kLoadMethod = "/quorate.Peer/Load";
// Unary: what a member knows against a standby's promotion (server/standby/consent.h).
inline constexpr std::string_view kConsentMethod = "/quorate.Peer/Consent";

// Unary: one chunk of a snapshot (snapshot/chunk.h), on the bulk lane.
inline constexpr std::string_view kSnapshotMethod = "/quorate.Peer/Snapshot";

inline constexpr std::string_view kServicePrefix = "/quorate.Peer/";

}  // namespace quorate::peer
