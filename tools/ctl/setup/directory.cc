#include "tools/ctl/setup/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cstring>
#include <ctime>
#include <fstream>
#include <sstream>

#include "tools/ctl/commands.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/text.h"
#include "x509/pem.h"

namespace quorate::ctl::setup {
namespace {

namespace fs = std::filesystem;

constexpr char kClientCa[] = "ca", kPeerCa[] = "peer-ca", kRecordFile[] = "ca/setup.json";
constexpr char kAdvice[] = "correct that, and repeat the command";
constexpr int kAuthorityDays = 20 * 365;
constexpr char kLimits[] =
    "# Limits for callers, and quotas for prefixes: docs/operate/load.md. The member reloads this file.\n"
    "# [[limit]]\n# user = \"app\"\n# writes = 1000\n";

template <typename T>
T made(T result) {
  if (result == T()) throw Failure(kError, "cannot make a certificate: " + x509::openssl_error());
  return result;
}

std::string random_text(size_t words) {
  std::string text;
  for (uint64_t word = 0; words-- > 0; text += hex(word, 16)) {
    if (getentropy(&word, sizeof word) != 0) throw Failure(kError, "the system has no random numbers");
  }
  return text;
}

// `parse` returns an error, or throws one.
void read_file(const fs::path& path, const std::function<std::string(const std::string&)>& parse) {
  const std::ifstream file(path);
  std::string error = file ? "" : strerror(errno);
  std::ostringstream text;
  text << file.rdbuf();
  try {
    if (error.empty()) error = parse(text.str());
  } catch (const std::exception& thrown) {
    error = thrown.what();
  }
  if (!error.empty())
    throw Failure(kError,
                  "cannot read " + go_quote(path.string()) + ": " + error + "; restore it from a copy");
}

x509::Key read_key(const fs::path& path) {
  x509::Key key;
  read_file(path, [&](const std::string& pem) { return x509::parse_key(pem, &key); });
  return key;
}

fs::path staging_of(const fs::path& folder) {
  return folder.parent_path() / ("." + folder.filename().string() + ".part");
}

void write_whole_folder(const fs::path& folder, const std::map<std::string, std::string>& files) {
  make_private_directory(staging_of(folder), kAdvice);
  for (const auto& [name, text] : files) write_private_file(staging_of(folder) / name, text, kAdvice);
  fs::rename(staging_of(folder), folder);
}

}  // namespace

bool Directory::has_cluster(const fs::path& path) { return fs::exists(path / kRecordFile); }

Directory::Directory(fs::path path, const std::vector<Holder>& founders, int days)
    : path_(std::move(path)), days_(days), now_s_(std::time(nullptr)) {
  make_private_directory(path_, "choose another --dir");
  lock_ = host::OpenFile(open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock_.get() < 0 || flock(lock_.get(), LOCK_EX) != 0) {
    const std::string cause = strerror(errno);
    throw Failure(kError, "cannot use " + go_quote(path_.string()) + ": " + cause + "; choose another --dir");
  }
  if (!has_cluster(path_)) create(founders);
  load();
}

void Directory::create(const std::vector<Holder>& founders) {
  for (const fs::directory_entry& entry : fs::directory_iterator(path_)) {
    if (entry.path().filename() != staging_of("ca"))
      throw Failure(kError, go_quote(path_.string()) + " is not empty, and has no " + kRecordFile +
                                "; put its folder ca back, or choose a new --dir");
  }
  const Record record{.token = random_text(1), .root_password = random_text(2), .holders = founders};
  Files files = {{fs::path(kRecordFile).filename(), format_record(record)}};
  for (const std::string name : {kClientCa, kPeerCa}) {
    const x509::Key key = x509::new_key();
    const x509::Subject subject{name + " " + record.token, {}, "", kAuthorityDays};
    files[name + ".crt"] = made(x509::to_pem(made(x509::issue(subject, key, nullptr, now_s_)).get()));
    files[name + ".key"] = made(x509::to_pem(key.get()));
  }
  write_whole_folder(path_ / "ca", files);
}

void Directory::load() {
  read_file(path_ / kRecordFile,
            [this](const std::string& text) { return record_ = parse_record(text), ""; });
  for (const std::string name : {kClientCa, kPeerCa}) {
    const x509::Key key = read_key(path_ / "ca" / (name + ".key"));
    std::vector<x509::Certificate> chain;
    read_file(path_ / "ca" / (name + ".crt"), [&](const std::string& pem) {
      const std::string error = x509::parse_certificates(pem, x509::FileKind::kChain, &chain);
      return !error.empty() || x509::is_key_of(chain[0].get(), key.get()) ? error
                                                                          : "it does not match its key";
    });
    authorities_[name] = {chain[0], key};
  }
}

void Directory::save() const { write_private_file(path_ / kRecordFile, format_record(record_), kAdvice); }

Directory::Files Directory::issue(Holder& holder, bool keeps_keys) {
  Files files;
  const auto add = [&](const std::string& file, const char* authority, const char* usages,
                       const std::vector<std::string>& hosts) {
    const x509::Key key = keeps_keys ? read_key(path_ / holder.folder() / (file + ".key")) : x509::new_key();
    const x509::Certificate certificate =
        made(x509::issue({holder.name, hosts, usages, days_}, key, &authorities_.at(authority), now_s_));
    holder.serials[authority].push_back(made(x509::serial_of(certificate.get())));
    files[file + ".crt"] = made(x509::to_pem(certificate.get()));
    if (!keeps_keys) files[file + ".key"] = made(x509::to_pem(key.get()));
  };
  if (holder.is_member()) {
    // Without clientAuth, or it would name a user. The loopback names are for clients behind a gateway.
    add("server", kClientCa, "serverAuth", {holder.host, "127.0.0.1", "localhost"});
    add("peer", kPeerCa, "serverAuth,clientAuth", {holder.host});
  } else {
    add("client", kClientCa, "clientAuth", {});
  }
  save();
  return files;
}

bool Directory::write_folder(Holder& holder) {
  if (fs::exists(folder_of(holder))) return false;
  Files files = issue(holder, false);
  files["ca.crt"] = made(x509::to_pem(authorities_.at(kClientCa).certificate.get()));
  if (holder.is_member() || holder.name == kAdministrator)
    files["root-password"] = record_.root_password + "\n";
  if (holder.is_member()) {
    files["peer-ca.crt"] = made(x509::to_pem(authorities_.at(kPeerCa).certificate.get()));
    files["revoked.crl"] = revocation_lists();
    files["limits.toml"] = kLimits;
    files["quorate.env"] = member_environment(record_, holder);
  } else {
    files["quoratectl.env"] = client_environment(record_);
  }
  write_whole_folder(folder_of(holder), files);
  return true;
}

void Directory::renew(Holder& holder) {
  for (const auto& [name, text] : issue(holder, true))
    write_private_file(path_ / holder.folder() / name, text, kAdvice);
}

// The record is saved last, so that an interrupted revocation can be repeated.
void Directory::revoke(Holder& holder) {
  holder.revoked_at = now_s_;
  const std::string lists = revocation_lists();
  write_private_file(path_ / "revoked.crl", lists, kAdvice);
  for (const Holder* other : record_.active()) {
    if (other->is_member() && fs::exists(folder_of(*other)))
      write_private_file(path_ / other->folder() / "revoked.crl", lists, kAdvice);
  }
  make_private_directory(path_ / "revoked", kAdvice);
  if (fs::exists(folder_of(holder)))
    fs::rename(folder_of(holder), path_ / "revoked" / (holder.name + "." + random_text(1)));
  save();
}

// One file serves both ports.
std::string Directory::revocation_lists() const {
  std::string text;
  for (const auto& [name, authority] : authorities_) {
    std::map<std::string, int64_t> revoked;
    for (const Holder& holder : record_.holders) {
      if (holder.revoked_at == 0 || !holder.serials.contains(name)) continue;
      for (const std::string& serial : holder.serials.at(name)) revoked[serial] = holder.revoked_at;
    }
    text += made(x509::make_revocation_list(authority, revoked, now_s_));
  }
  return text;
}

}  // namespace quorate::ctl::setup
