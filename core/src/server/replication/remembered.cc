#include "server/replication/remembered.h"

#include <sstream>
#include <utility>

namespace quorate::server {
namespace {
constexpr std::string_view kKnows = "knows";
}

void Remembered::add(MemberId member, const peer::Promised& promised) {
  peer::Promised& known = known_[member];
  if (std::pair(promised.term, promised.last_index) > std::pair(known.term, known.last_index))
    known = promised;
}

peer::Promised Remembered::of(MemberId member) const {
  const auto at = known_.find(member);
  return at == known_.end() ? peer::Promised() : at->second;
}

std::string Remembered::note() const {
  std::ostringstream out;
  for (const auto& [member, known] : known_)
    out << ' ' << kKnows << ' ' << member.value << ' ' << known.term.value << ' ' << known.last_index.value;
  return out.str();
}

void Remembered::recall(std::string_view note) {
  std::istringstream in{std::string(note)};
  MemberId member;
  peer::Promised known;
  for (std::string word; in >> word;) {
    if (word == kKnows && in >> member.value >> known.term.value >> known.last_index.value)
      add(member, known);
  }
}

}  // namespace quorate::server
