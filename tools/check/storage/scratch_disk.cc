#include "tools/check/storage/scratch_disk.h"

#include <fcntl.h>
#include <linux/loop.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstring>

namespace quorate::check {
namespace {

using host::OpenFile;

constexpr off_t kImageBytes = off_t{4} << 30;  // sparse

// EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH, which older kernel headers do not export.
constexpr unsigned long kShutDown = _IOR('X', 125, uint32_t);
constexpr uint32_t kWithoutFlush = 2;

// A failure here is not the plugin's.
void need(bool worked, const char* what) {
  if (!worked) skip(std::string(kNeedsRoot) + " (" + what + ": " + std::strerror(errno) + ")");
}

OpenFile open_file(const std::string& path, int flags) {
  OpenFile file(open(path.c_str(), flags | O_CLOEXEC, 0600));
  need(file.get() >= 0, path.c_str());
  return file;
}

void format(const std::string& image) {
  need(ftruncate(open_file(image, O_WRONLY | O_CREAT).get(), kImageBytes) == 0, "creating the image");
  const pid_t child = fork();
  if (child == 0) {
    for (const char* program : {"/sbin/mkfs.ext4", "mkfs.ext4"})
      execlp(program, program, "-qF", "-m0", "-N50000", "-Elazy_journal_init=1", image.c_str(), nullptr);
    _exit(127);
  }
  int status = 0;
  need(child > 0 && waitpid(child, &status, 0) == child, "starting mkfs.ext4");
  if (status != 0) skip(std::string(kNeedsRoot) + " (mkfs.ext4 is missing or failed)");
}

}  // namespace

ScratchDisk::ScratchDisk(const Target& target) : mount_point_(target.directory + "/mount") {
  step("preparing a file system");
  need(unshare(CLONE_NEWNS) == 0 && ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0,
       "a mount namespace");
  const std::string image = target.directory + "/image";
  format(image);
  attach(image);
  need(mkdir(mount_point_.c_str(), 0700) == 0, "creating the mount point");
  mount();
}

void ScratchDisk::attach(const std::string& image) {
  const OpenFile control = open_file("/dev/loop-control", O_RDWR), backing = open_file(image, O_RDWR);
  loop_config config{};
  config.fd = static_cast<uint32_t>(backing.get());
  config.info.lo_flags = LO_FLAGS_AUTOCLEAR;
  for (int attempt = 1;; ++attempt) {
    const int number = ioctl(control.get(), LOOP_CTL_GET_FREE);
    need(number >= 0, "finding a free loop device");
    device_path_ = "/dev/loop" + std::to_string(number);
    device_ = open_file(device_path_, O_RDWR);
    if (ioctl(device_.get(), LOOP_CONFIGURE, &config) == 0) return;
    need(errno == EBUSY && attempt < 100, device_path_.c_str());  // busy: another process was quicker
  }
}

// Without the commits and flushes that ext4 adds for programs that forget to sync.
void ScratchDisk::mount() {
  need(::mount(device_path_.c_str(), mount_point_.c_str(), "ext4", MS_NOATIME | MS_NODEV | MS_NOSUID,
               "commit=600,noauto_da_alloc,noinit_itable") == 0,
       "mounting the image");
}

Disk ScratchDisk::new_directory() {
  Disk disk{nullptr, mount_point_ + "/" + std::to_string(++directories_)};
  need(mkdir(disk.directory.c_str(), 0700) == 0 && syncfs(open_file(mount_point_, O_RDONLY).get()) == 0,
       "creating a directory");
  return disk;
}

void ScratchDisk::cut_power() {
  need(ioctl(open_file(mount_point_, O_RDONLY).get(), kShutDown, &kWithoutFlush) == 0, "stopping ext4");
  // The kernel may close the files of a dead process a moment later.
  need(eventually([&] { return umount(mount_point_.c_str()) == 0; }), "unmounting the image");
  mount();
}

void ScratchDisk::fill(uint64_t free_bytes) {
  const OpenFile ballast = open_file(mount_point_ + "/ballast", O_WRONLY | O_CREAT);
  need(syncfs(ballast.get()) == 0, "syncing");
  off_t size = 0;
  for (off_t more = kImageBytes / 4; more >= 4096; more /= 2)
    while (fallocate(ballast.get(), 0, size, more) == 0) size += more;
  need(errno == ENOSPC, "filling the disk");
  need(ftruncate(ballast.get(), size - static_cast<off_t>(free_bytes)) == 0 && syncfs(ballast.get()) == 0,
       "filling the disk");
}

void ScratchDisk::free_space() {
  const bool was_filled = unlink((mount_point_ + "/ballast").c_str()) == 0;
  need(was_filled ? syncfs(open_file(mount_point_, O_RDONLY).get()) == 0 : errno == ENOENT,
       "freeing the disk");
}

}  // namespace quorate::check
