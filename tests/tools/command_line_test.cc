// The shared flag syntax, and that each program follows it.
#include "libs/command_line/command_line.h"

#include <gtest/gtest.h>

#include "support/process.h"
#include "tools/ctl/text.h"

namespace quorate::test {
namespace {

using command_line::Style;
using command_line::Token;

std::string scanned(const std::string& line, Style style = Style::kDoubleDash) {
  constexpr command_line::FlagSyntax kFlags[] = {{"out", true, 'o'}, {"all", false, 'a'}, {"all", true}};
  std::vector<std::string> parts;
  for (const Token& token : command_line::scan(quorate::split(line, ' '), kFlags, style)) {
    if (token.kind == Token::kOperand) parts.push_back(token.word + "@" + std::to_string(token.position));
    if (token.kind == Token::kFlag) parts.push_back(token.name + ":" + token.value);
    if (token.kind == Token::kUnknownFlag) parts.push_back("unknown:" + token.spelling());
    if (token.kind == Token::kMissingValue) parts.push_back("missing:" + token.name);
    if (token.kind == Token::kEndOfFlags) parts.emplace_back("end");
  }
  return quorate::join(parts, " ");
}

TEST(CommandLine, SplitsFlagsAndOperands) {
  const std::pair<const char*, const char*> cases[] = {
      {"", ""},
      {"--out=1 a --out 2 b --out=x=y", "out:1 a@1 out:2 b@4 out:x=y"},
      {"--out= --out  --out --all --out --", "out: out: out:--all out:--"},
      {"--all a --all=false -a b", "all:true a@1 all:false all:true b@4"},
      {"-o 1 -o=2 -o3 -o4=5", "out:1 out:2 out:3 out:4=5"},
      {"- -- --all -- -o", "-@0 end --all@2 --@3 -o@4"},
      {"--ou x --secret=1 -out --o", "unknown:--ou x@1 unknown:--secret unknown:-out unknown:--o"},
      {"-ao -5 --=1 ---out", "unknown:-ao unknown:-5 unknown:-- unknown:---out"},
      {"a -o", "a@0 missing:out"}};
  for (const auto& [line, tokens] : cases) EXPECT_EQ(scanned(line), tokens) << line;
  EXPECT_EQ(scanned("-out 1 --o=2 -all -5 -o3", Style::kEitherDash), "out:1 out:2 all:true -5@4 unknown:-o3");
}

// Runs each line, and expects the exit code 2 and the error. An error that quotes a value shows that the
// value has reached its flag.
void expect_errors(const char* program, const std::vector<std::pair<std::string, std::string>>& cases) {
  for (const auto& [line, error] : cases) {
    std::vector<std::string> argv = quorate::split(line, ' ');
    argv.insert(argv.begin(), std::string(QUORATE_BINARY_DIR "/bin/") + program);
    const Ended ended = run({argv, {}, {}});
    EXPECT_EQ(ended.code, 2) << line;
    EXPECT_NE(ended.err.find(error), std::string::npos) << line << ": " << ended.err;
  }
}

TEST(CommandLine, OfTheBenchmark) {
  const std::string wrong = "--total must be a whole number from 1 to 10^12, not '-x'";
  expect_errors("quorate-bench", {{"--total=-x range k", wrong},
                                  {"--total -x range k", wrong},
                                  {"range --total -x k", wrong},
                                  {"range k --prefix=1 --total=-x", wrong},
                                  {"range --prefix a b c", "unexpected argument 'c'"},
                                  {"range -- a b --total", "unexpected argument '--total'"},
                                  {"--tota=1 range k", "range has no flag --tota "},
                                  {"range k -total 1", "range has no flag -total "},
                                  {"range k --total", "--total needs a value"}});
}

TEST(CommandLine, OfThePluginChecker) {
  const std::string wrong = "--timeout takes a positive number of seconds, not \"-x\"";
  expect_errors("quorate-plugin-check", {{"--timeout=-x storage f.so", wrong},
                                         {"--timeout -x storage f.so", wrong},
                                         {"storage --timeout -x f.so", wrong},
                                         {"storage f.so --long=false --timeout=-x", wrong},
                                         {"storage --long f.so x", "\"x\" is not an option"},
                                         {"storage -- f.so --long", "\"--long\" is not an option"},
                                         {"storage f.so --long=x", "--long takes true or false"},
                                         {"--timeou 1 storage f.so", "unknown flag \"--timeou\""},
                                         {"storage f.so --password=x", "unknown flag \"--password\""},
                                         {"storage f.so --timeout", "--timeout needs a value"}});
}

TEST(CommandLine, OfTheGateway) {
  const std::string wrong = "--retry-delay: \"-x\" is not a duration";
  expect_errors("quorate", {{"--retry-delay=-x gateway start", wrong},
                            {"--retry-delay -x gateway start", wrong},
                            {"gateway --retry-delay -x start", wrong},
                            {"gateway --insecure-discovery start --retry-delay=-x", wrong},
                            {"gateway start --insecure-discovery true --retry-delay=-x", wrong},
                            {"gateway start --trusted-ca-file= --retry-delay -x", wrong},
                            {"gateway start -- x", "\"x\" is not a flag"},
                            {"gateway start --retry=1s", "unknown flag \"--retry\""},
                            {"gateway start --retry-delay", "'--retry-delay' is missing"}});
}

}  // namespace
}  // namespace quorate::test
