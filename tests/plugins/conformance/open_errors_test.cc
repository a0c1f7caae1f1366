// Errors at files that the checker's sequences reach only with some seeds.
#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

void expect_open_to_fail_and_keep_the_data(const std::string& name, const test::FileFault& fault) {
  SCOPED_TRACE(name + ", " + test::file_op_name(fault.op) + " of " + fault.path_part);
  const Engine engine(name);
  Subject subject(engine.target);
  subject.must_open();
  subject.must_write(make_batch(1, 1, subject.delete_range()), 1);
  subject.must_sync(1);
  subject.must_close();
  subject.disk().files->fail(fault);
  EXPECT_EQ(subject.open().code(), fault.code);
  (void)subject.close();
  subject.disk().files->clear_faults();
  subject.must_open();
  check_prefix(&subject, 1, 1, 1);
}

TEST(OpenErrors, LevelDbDoesNotTakeAnUnreadableCurrentFileForAMissingOne) {
  expect_open_to_fail_and_keep_the_data("storage-leveldb", {test::FileOp::kStat, "/CURRENT", 1, true});
}

TEST(OpenErrors, RocksDbSurvivesTheLackOfADescriptorForItsIdentityFile) {
  expect_open_to_fail_and_keep_the_data("storage-rocksdb",
                                        {test::FileOp::kOpen, "/IDENTITY", 1, true, plugin::Code::kBusy});
}

}  // namespace
}  // namespace quorate::check
