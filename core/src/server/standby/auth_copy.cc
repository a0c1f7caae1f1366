#include "server/standby/auth_copy.h"

#include "backup/database.h"

namespace quorate::server::standby {

using plugin::Status;

struct AuthCopy::Download {
  FileSystem& files;
  const std::string path;
  plugin::Ref<File> file{};
  uint64_t size = 0;
  Status status{};
  backup::StateRecords records{};

  void append(const std::string& bytes) {
    if (status.ok() && !file) {
      constexpr uint32_t kFlags =
          plugin::kOpenRead | plugin::kOpenWrite | plugin::kOpenCreate | plugin::kOpenTruncate;
      status = files.open(path.c_str(), kFlags, file.out());
      if (status.ok()) status = files.remove(path.c_str());
    }
    if (status.ok()) status = file->append({bytes.data(), bytes.size()});
    size += bytes.size();
  }

  void read() {
    backup::Database database;
    if (status.ok()) status = database.open(std::move(file), size);
    if (status.ok() && !database.has_digest()) status = Status(plugin::Code::kCorruption, "it is cut short");
    if (status.ok()) status = backup::read_state_records(database.bolt(), &records);
    std::erase_if(records, [](const auto& record) { return !backup::is_auth_record(record.first); });
  }
};

AuthCopy::AuthCopy(Session& session, SourceClient::Done<backup::StateRecords> done)
    : session_(session),
      done_(std::move(done)),
      scope_(session.executor()),
      download_(new Download{*session.env.runtime.files,
                             session.env.data_dir.member_directory() + "/source-snapshot.tmp"}) {
  stream_ = session.source.open(
      {.method = api::MethodId::kMaintenanceSnapshot,
       .request = wire::encode_to_buffer(api::SnapshotRequest()),
       .on_message = [this](const plugin::Buffer& message) { on_message(message); },
       .on_end = [this](const api::RpcError& error, bool) { error.ok() ? write(true) : finish(error); }});
}

AuthCopy::~AuthCopy() { stream_->cancel(); }

void AuthCopy::on_message(const plugin::Buffer& message) {
  constexpr size_t kWriteBytes = 1u << 20;
  wire::Arena arena;
  api::SnapshotResponse response;
  if (wire::decode(&response, {message.chars(), message.size()}, arena) != wire::DecodeError::kNone)
    return finish(api::untranslated("the snapshot's stream is malformed"));
  buffer_.append(response.blob);
  buffer_.size() < kWriteBytes ? stream_->request_next() : write(false);
}

// The stream may end while a write is under way, so each write reports through a status of its own.
void AuthCopy::write(bool is_last) {
  const auto status = std::make_shared<Status>();
  session_.executor()->offload(
      Lane::kBulk,
      [download = download_, bytes = std::exchange(buffer_, {}), is_last, status] {
        download->append(bytes);
        if (is_last) download->read();
        *status = download->status;
      },
      scope_.guard([this, is_last, status] {
        if (!status->ok()) return finish(api::untranslated(std::string("its snapshot: ") + status->text()));
        is_last ? finish({}) : stream_->request_next();
      }));
}

void AuthCopy::finish(const api::RpcError& error) {
  scope_.reset();
  stream_->cancel();
  const backup::StateRecords records = error.ok() ? std::move(download_->records) : backup::StateRecords();
  auto done = std::move(done_);
  done(error, records);
}

}  // namespace quorate::server::standby
