// What the log's normal entries hold: one byte of kind, then the request as the client encoded it (protobuf),
// with what the proposer decided (a lease's id and time) filled in. An entry that one member handed to the
// leader says who waits for it, between the two. docs/formats.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "api/errors.h"
#include "quorate/plugin/base.h"

namespace quorate::server {

enum class EntryKind : uint8_t {
  kPut = 1,
  kDeleteRange = 2,
  kTxn = 3,
  kCompaction = 4,
  kLeaseGrant = 5,  // ID and the effective TTL are set
  kLeaseRevoke = 6,
  kAlarm = 7,
  kPublish = 8,  // api::Member: a member's name and client URLs
  kClusterVersion = 9,
  kForgetMembers = 10,      // api::MemberListResponse: members that are gone for good (--force-new-cluster)
  kAuthChange = 11,         // one byte of auth::Change, then its request
  kLogin = 12,              // auth::encode_login()
  kV2Write = 13,            // v2::Request
  kV2Expire = 14,           // the leader's wall clock in nanoseconds, in decimal
  kRefusal = 15,            // stands for a forwarded entry that the leader has refused
  kLeaseCheckpoint = 16,    // lease::encode_checkpoints()
  kStandbyChanges = 17,     // backup::ChangeBatch, with at most one revision
  kStandbyCommand = 18,     // StandbyCommand
  kLast = kStandbyCommand,  // each kind also needs a row in entry_kinds.h
};

// `identity`: auth::encode_identity() of who asked, while authentication is enabled; otherwise empty.
plugin::Buffer encode_entry(EntryKind kind, std::string_view request, std::string_view identity = {});
plugin::Buffer encode_refusal(const api::RpcError& error);
// From the request of such an entry. Never ok.
api::RpcError decode_refusal(std::string_view request);

// Who waits for the outcome: a member, and the number that it gave the request.
struct Origin {
  uint64_t member = 0;  // 0: the leader that proposed it, or nobody
  uint64_t request = 0;
  friend bool operator==(const Origin&, const Origin&) = default;
};
// The same entry with an origin. REQUIRES: encode_entry() made it.
plugin::Buffer with_origin(const plugin::Buffer& entry, const Origin& origin);
// That of an entry in the log; none for most.
Origin origin_of(const plugin::Buffer& entry);

struct EntryView {
  EntryKind kind;
  std::string_view request;
  std::string_view identity;  // empty: anonymous
};
// Nothing if it is none of ours: applied as a failed request that changes nothing.
std::optional<EntryView> decode_entry(const plugin::Buffer& data);

}  // namespace quorate::server
