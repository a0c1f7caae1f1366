// Command lines as etcd's benchmark tool reads them: flags before or after the command, as --name=value or
// --name value. Every error is a UsageError.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "driver.h"

namespace quorate::bench {

struct Flag {
  enum Type { kSwitch, kCount, kPositive, kReal, kDuration, kSize, kText, kRepeated };
  std::string name;
  Type type;
  std::string fallback, help;
};
using Flags = std::vector<Flag>;

class Arguments;

struct Command {
  std::string name, operands, summary;
  size_t min_operands = 0, max_operands = 0;
  Flags flags;
  // Empty unless the command is a workload; those also take the connection flags.
  std::function<std::unique_ptr<Workload>(const Arguments&)> make_workload;
};

class Arguments {
 public:
  Arguments(const std::vector<std::string>& words, const std::vector<Command>& commands,
            const Flags& connection_flags);

  const Command* command = nullptr;  // null only with `help` or `version`
  std::vector<std::string> operands;
  bool help = false, version = false;

  bool has(const std::string& name) const { return values_.contains(name); }  // the command has this flag
  bool given(const std::string& name) const { return given_.contains(name); }
  const std::string& text(const std::string& name) const { return values_.at(name); }
  std::vector<std::string> all(const std::string& name) const;  // of a repeated flag
  bool on(const std::string& name) const;
  uint64_t number(const std::string& name) const;
  double real(const std::string& name) const;
  uint64_t duration(const std::string& name) const;  // nanoseconds
  // Whether the value is `yes` rather than `no`; anything else is an error.
  bool choice(const std::string& name, std::string_view no, std::string_view yes) const;

  // Multiplies a count, if the command has it and it is not 0, but leaves at least 1.
  void scale(const std::string& name, double factor);

 private:
  void set(const Flag& flag, const std::string& value);

  std::map<std::string, std::string> values_;
  std::map<std::string, std::vector<std::string>> given_;
};

std::string describe(const Flags& flags);

}  // namespace quorate::bench
