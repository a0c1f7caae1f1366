#include "tools/ctl/archive/archive.h"

#include "tools/ctl/snapshot_file.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

// More change files than one a second for 300 years. A foreign name above it must not look like a gap.
constexpr uint64_t kMaxSequence = 10'000'000'000;

// Padded, so that listings show the objects in order.
std::string padded(uint64_t number, size_t width) {
  const std::string digits = std::to_string(number);
  return std::string(width - std::min(width, digits.size()), '0') + digits;
}

}  // namespace

std::string Timeline::changes_name(uint64_t sequence) const {
  return "timeline-" + padded(number, 6) + "/changes/" + padded(sequence, 10);
}

std::string Timeline::snapshot_name(uint64_t sequence, int64_t revision) const {
  return "timeline-" + padded(number, 6) + "/full/" + padded(sequence, 10) + "-" + std::to_string(revision);
}

uint64_t Timeline::end() const {
  return std::max(changes.empty() ? 0 : *changes.rbegin() + 1,
                  snapshots.empty() ? 0 : snapshots.rbegin()->first);
}

uint64_t Timeline::gap_from(uint64_t sequence) const {
  while (changes.contains(sequence)) ++sequence;
  return sequence;
}

std::string Timeline::last_name() const {
  return snapshots.contains(end()) && !changes.contains(end() - 1) ? snapshot_name(end())
                                                                   : changes_name(end() - 1);
}

std::vector<Timeline> Archive::timelines(const std::string& after) const {
  std::map<uint64_t, Timeline> found;
  for (const std::string& name : store->list(after)) {
    const std::vector<std::string> parts = split(name, '/');
    if (parts.size() != 3) continue;
    const std::string& file = parts[2];
    const Timeline named{to_uint(parts[0].substr(parts[0].find('-') + 1)).value_or(0)};
    const uint64_t sequence = to_uint(file.substr(0, file.find('-'))).value_or(kMaxSequence);
    const int64_t revision = to_int(file.substr(file.find('-') + 1)).value_or(0);
    if (sequence >= kMaxSequence || named.number == 0) continue;
    if (name == named.changes_name(sequence))
      found.try_emplace(named.number, named).first->second.changes.insert(sequence);
    if (name == named.snapshot_name(sequence, revision))
      found.try_emplace(named.number, named).first->second.snapshots[sequence] = revision;
  }
  std::vector<Timeline> timelines;
  timelines.reserve(found.size());
  for (auto& [number, timeline] : found) timelines.push_back(std::move(timeline));
  return timelines;
}

BadObject Archive::bad_object(const std::string& name, const std::string& problem) const {
  const std::string location = store->location();
  return BadObject(location + (location.ends_with('/') ? "" : "/") + name + ": " + problem);
}

Header Archive::read(const std::string& name, const Sink& sink) const {
  try {
    ObjectReader reader(key, sink);
    if (!store->read(
            name, [&](std::string_view bytes) { reader.add(bytes); }, sink ? 0 : kMaxHeaderBytes))
      throw BadObject("it is missing");
    Header header = reader.finish();
    if (header.name != name) throw BadObject("it is foreign: it was written as " + go_quote(header.name));
    return header;
  } catch (const WrongKey& error) {
    throw WrongKey(bad_object(name, error.what()).what());
  } catch (const BadObject& error) {
    throw bad_object(name, error.what());
  } catch (const Unreadable& error) {
    if (!skips_unreadable) throw;
    throw BadObject(error.what());
  }
}

std::optional<Header> Archive::try_read(const std::string& name, const Sink& sink) const {
  try {
    return read(name, sink);
  } catch (const BadObject&) {
    return std::nullopt;
  }
}

plugin::Ref<File> Archive::new_spool_file() const { return ctl::new_spool_file(spool_directory); }

}  // namespace quorate::ctl::archive
