// What the offline commands run on, as the host would provide it.
#pragma once

#include "quorate/migrate.h"
#include "support/node_rig.h"

namespace quorate::test {

class OfflineRig {
 public:
  explicit OfflineRig(FileSystem* files)
      : host_(plugin::make<PluginHost>(files, log_.get(), &executor_.clock(), random_.get())) {
    environment.runtime = {&executor_, files, random_.get(), log_.get()};
    environment.turn = [this] {
      if (!executor_.step()) executor_.advance(1'000'000);
    };
    environment.load = [this](const std::string& name, EngineChoice* choice) {
      const plugin::Descriptor& plugin = load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-" + name));
      plugin::Object* object = nullptr;
      plugin::Status status = plugin.create(host_.get(), {}, &object);
      if (status.ok())
        choice->engine = plugin::Ref<plugin::Engine>::adopt(
            static_cast<plugin::Engine*>(object->query(plugin::Engine::kId)));
      choice->capabilities = plugin.capabilities;
      return status;
    };
  }
  ~OfflineRig() { executor_.kill(); }

  MigrateEnvironment environment;

 private:
  ManualExecutor executor_;
  const plugin::Ref<SeededRandom> random_ = plugin::make<SeededRandom>(5);
  const plugin::Ref<LogLines> log_ = plugin::make<LogLines>();
  const plugin::Ref<PluginHost> host_;
};

}  // namespace quorate::test
