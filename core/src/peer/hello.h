// The first call on every connection between members, on every transport: who calls whom, in which cluster,
// and in which version of the protocol. Nothing else is served on a peer connection before it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/errors.h"
#include "base/types.h"
#include "quorate/plugin/transport.h"

namespace quorate::peer {

// Versions of the peer protocol that this build speaks. A cluster is upgraded member by member: the highest
// version that both sides know is spoken.
// Version 6 has the messages of version 5, and tells 0.11.0 from the releases before it.
inline constexpr uint32_t kOldestVersion = 5;
inline constexpr uint32_t kNewestVersion = 6;

// What one member can prove, or remembers, to have been promised by a member.
struct Promised {
  Term term;
  Index last_index;
};

struct Hello {
  uint32_t oldest = kOldestVersion;
  uint32_t newest = kNewestVersion;
  ClusterId cluster;
  MemberId from;
  MemberId to;  // whom the caller believes to have reached
  plugin::Lane lane = plugin::Lane::kControl;
  std::string
      node_id;  // of the caller's log: tells a wiped or copied data directory from the one that was known
  std::string version;  // of the caller's Quorate, for logs
  // What the caller can prove to have promised: a disk that was set back has promised less than others
  // remember.
  Term term;
  Index last_index;
  uint64_t boot = 0;  // of the calling process: tells two that run on copies of one data directory
  // Where the caller is reached, for who does not know it yet. Those that are too long or too many are left
  // out.
  std::vector<std::string> urls;
  uint64_t handshake = 0;  // a random number, which the calls of this handshake name (kSenderHeader)
  uint32_t priority = 0;   // as a leader, 0 to 9
  // Always set. Without it, 0.10.0 takes the caller for 0.4.0 or earlier, and so does judge().
  bool verifies_digest = true;
  bool is_copy = false;  // some member has refused its directory with kCopyText
  std::string address;   // of the connection, without the port; not sent
  friend bool operator==(const Hello&, const Hello&) = default;
};

struct Welcome {
  uint32_t version = 0;  // of the protocol, as spoken from here on
  std::string node_id;
  std::string software;  // as Hello::version
  // What the called member remembers of the caller's promises; 0: nothing.
  Term known_term;
  Index known_index;
  Term term;                // its own: whoever has forgotten a vote learns that an earlier leader is over
  bool had_leader = false;  // since it started: there was a majority that it belongs to
  // The last entry that it has of the time when the caller led; 0: none, or it cannot be elected.
  Term led_term;
  Index led_index;
  // It and the caller are the only voters, and it has forgotten nothing: it has whatever was committed.
  bool has_everything = false;
  // Where its log ends, and RaftCore::settled_voters(); that is 0, too, where it has lost its log.
  Term last_term;
  Index last_index;
  uint64_t voters = 0;
  uint64_t boot = 0;             // as in a Hello
  bool confirms_caller = false;  // the calling process answers at its member's peer URL
  friend bool operator==(const Welcome&, const Welcome&) = default;
};

// A proxy may put the calls of several members on one connection, and those of one member on several. So
// every call names its handshake in this header, with the value of sender_name().
inline constexpr std::string_view kSenderHeader = "quorate-sender";
std::string sender_name(const Hello& hello);

std::string encode(const Hello&);
std::string encode(const Welcome&);
// False: malformed, or a text is longer than any honest one.
bool decode(std::string_view bytes, Hello* out);
bool decode(std::string_view bytes, Welcome* out);

// How a member that is `self` of `cluster` takes a Hello: nothing, and *version is what is spoken; or the
// refusal, whose text names what is wrong on both sides. `gone`: null, unless the caller was removed; then
// how much of its log is surely known here, which may be nothing.
std::optional<api::RpcError> judge(const Hello& hello, ClusterId cluster, MemberId self, const Promised* gone,
                                   uint32_t* version);

// The texts that a caller recognises among refusals, since they call for more than another try.
inline constexpr std::string_view kRemovedText = "the member has been removed from the cluster";
inline constexpr std::string_view kLeftBehindText =
    "the cluster goes on without the member, and has all that it can have acknowledged";
inline constexpr std::string_view kJoiningText = "etcdserver: this member is joining its cluster";
// No reason to give up: after a loss of power the connections of the process before may seem to live on.
inline constexpr std::string_view kRunsTwiceText =
    "another process runs as this member, perhaps on a copy of its data directory";
inline constexpr std::string_view kCopyText =
    "this process is a copy: another one has run as the same member at the same time. Stop the copy. If it "
    "is to be the member, register its address with `quoratectl member update`; or stop it, delete "
    "member/copy in its data directory, and start it again";
inline constexpr std::string_view kOtherDirectoryText =
    "the cluster knows this member with another data directory, which was wiped, or of which this is a copy";

}  // namespace quorate::peer
