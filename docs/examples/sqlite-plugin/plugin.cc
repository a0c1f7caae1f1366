// storage-sqlite: a storage engine on SQLite. storage_simple.h has the contract of each method.
#include <quorate/plugin/storage_simple.h>
#include <sqlite3.h>

#include <cerrno>

namespace {

namespace plugin = quorate::plugin;
using plugin::Code, plugin::Status;
using Connection = std::shared_ptr<sqlite3>;
using Statement = std::shared_ptr<sqlite3_stmt>;

// The core acts on the code: it waits for space after kNoSpace, and repeats a read after kBusy.
Status check(const Connection& db, int result) {
  if (result == SQLITE_OK || result == SQLITE_ROW || result == SQLITE_DONE) return {};
  const int cause = result == SQLITE_IOERR || result == SQLITE_CANTOPEN ? sqlite3_system_errno(db.get()) : 0;
  Code code = result == SQLITE_CORRUPT || result == SQLITE_NOTADB ? Code::kCorruption : Code::kIo;
  if (result == SQLITE_FULL || cause == ENOSPC || cause == EDQUOT) code = Code::kNoSpace;
  if (cause == EMFILE || cause == ENFILE) code = Code::kBusy;
  return {code, sqlite3_errstr(result)};
}

Status run(const Connection& db, const std::string& sql) {
  return check(db, sqlite3_exec(db.get(), sql.c_str(), nullptr, nullptr, nullptr));
}

Status connect(const std::string& path, int flags, Connection* db) {
  sqlite3* opened = nullptr;
  const int result = sqlite3_open_v2(path.c_str(), &opened, flags, nullptr);
  db->reset(opened, sqlite3_close);
  // Even a reader takes the lock for writing now and then. compact() waits as long for snapshots to end.
  return check(*db, result == SQLITE_OK ? sqlite3_busy_timeout(opened, 1000) : result);
}

Status prepare(const Connection& db, const char* sql, Statement* statement) {
  sqlite3_stmt* prepared = nullptr;
  const int result = sqlite3_prepare_v2(db.get(), sql, -1, &prepared, nullptr);
  statement->reset(prepared, sqlite3_finalize);
  return check(db, result);
}

// Starts a statement anew with a keyspace, a key and a value, and takes its first step.
int start(const Statement& statement, uint32_t keyspace, std::initializer_list<std::string_view> blobs) {
  sqlite3_reset(statement.get());
  int index = 1, result = sqlite3_bind_int64(statement.get(), index, keyspace);
  for (const std::string_view blob : blobs)
    if (result == SQLITE_OK)
      result = sqlite3_bind_blob64(statement.get(), ++index, blob.data(), blob.size(), SQLITE_STATIC);
  return result == SQLITE_OK ? sqlite3_step(statement.get()) : result;
}

// A snapshot is a read transaction on a connection of its own.
struct SqliteSnapshot final : plugin::SimpleSnapshot {
  Status scan(uint32_t keyspace, std::string_view begin, const Visitor& visit) override {
    if (sqlite3_get_autocommit(db.get())) return {Code::kViewExpired, "an error has ended the transaction"};
    int result = start(select, keyspace, {begin});
    while (result == SQLITE_ROW && visit(column(0), column(1))) result = sqlite3_step(select.get());
    return check(db, result);
  }
  std::string_view column(int index) const {
    const auto* data = static_cast<const char*>(sqlite3_column_blob(select.get(), index));
    if (data == nullptr && sqlite3_errcode(db.get()) == SQLITE_NOMEM) throw std::bad_alloc();
    return {data, static_cast<size_t>(sqlite3_column_bytes(select.get(), index))};
  }

  Connection db;
  Statement select;
};

// A commit only appends to SQLite's log. Only sync() and compact() copy that into the database, because the
// checkpoints that SQLite makes by itself hide a failed fsync.
constexpr const char* kSetup = R"(
  PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
  PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = 67108864;
  CREATE TABLE IF NOT EXISTS entries (keyspace INT, key BLOB, value BLOB, UNIQUE (keyspace, key));)";

class SqliteEngine final : public plugin::SimpleEngine {
 public:
  Status open(const Context& context) override {
    path_ = context.directory + "/data.sqlite";
    Status s = connect(path_, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, &db_);
    if (s.ok()) s = check(db_, sqlite3_db_config(db_.get(), SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr));
    if (s.ok()) s = run(db_, kSetup + ("PRAGMA cache_size = -" + std::to_string(cache_bytes_ / 1024)));
    if (s.ok()) s = prepare(db_, "REPLACE INTO entries VALUES (?, ?, ?)", &put_);
    if (s.ok()) s = prepare(db_, "DELETE FROM entries WHERE keyspace = ? AND key = ?", &delete_);
    return s;
  }

  // After an error the transaction stays invisible, until closing the connection rolls it back.
  Status write(std::span<const Change> batch) override {
    if (Status s = run(db_, "BEGIN"); !s.ok()) return s;
    for (const auto& [keyspace, is_delete, key, value] : batch) {
      const int result = is_delete ? start(delete_, keyspace, {key}) : start(put_, keyspace, {key, value});
      if (result != SQLITE_DONE) return check(db_, result);
    }
    return run(db_, "COMMIT");
  }

  // The log is synced first, because a checkpoint does nothing while an old snapshot is open.
  Status sync() override {
    sqlite3_file* log = nullptr;
    int result = sqlite3_file_control(db_.get(), "main", SQLITE_FCNTL_JOURNAL_POINTER, &log);
    if (result == SQLITE_OK) result = log->pMethods->xSync(log, SQLITE_SYNC_NORMAL);
    return result == SQLITE_OK ? run(db_, "PRAGMA wal_checkpoint(PASSIVE)") : check(db_, result);
  }

  // A transaction gets its state at its first read, and not at BEGIN.
  Status snapshot(std::unique_ptr<plugin::SimpleSnapshot>* out) override {
    auto made = std::make_unique<SqliteSnapshot>();
    Status s = connect(path_, SQLITE_OPEN_READONLY, &made->db);
    if (s.ok()) s = run(made->db, "BEGIN; SELECT 1 FROM entries LIMIT 1");
    const char* sql = "SELECT key, value FROM entries WHERE keyspace = ? AND key >= ? ORDER BY key";
    if (s.ok()) s = prepare(made->db, sql, &made->select);
    *out = std::move(made);
    return s;
  }

  // The remaining methods are optional.
  void options(plugin::OptionTable& table) override { table.size("cache", &cache_bytes_, 64 << 10, 1 << 30); }
  void statistics(Statistics& figures) override { figures["changes"] = sqlite3_total_changes64(db_.get()); }
  Status compact() override {
    if (Status s = run(db_, "PRAGMA incremental_vacuum"); !s.ok()) return s;
    const int result =
        sqlite3_wal_checkpoint_v2(db_.get(), "main", SQLITE_CHECKPOINT_TRUNCATE, nullptr, nullptr);
    if (result == SQLITE_BUSY) return {Code::kRetryable, "a long read holds the space; try again after it"};
    return check(db_, result);
  }

 private:
  uint64_t cache_bytes_ = 8 << 20;
  std::string path_;
  Connection db_;
  Statement put_, delete_;
};

}  // namespace

QUORATE_SIMPLE_ENGINE("sqlite", "1.0.0", SqliteEngine);
