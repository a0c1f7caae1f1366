// Headers and a few other texts, copied into one allocation so that they can cross to another thread.
#pragma once

#include <array>
#include <cstring>
#include <memory>

#include "quorate/plugin/transport.h"

namespace quorate::host {

class CopiedFields {
 public:
  using Texts = std::array<plugin::ByteView, 3>;

  CopiedFields(const Texts& texts, plugin::View<plugin::Header> headers) {
    uint64_t size = headers.size * sizeof(plugin::Header);
    for (const plugin::ByteView text : texts) size += text.size;
    for (const plugin::Header& header : headers) size += header.name.size + header.value.size;
    if (size == 0) return;
    index_.reset(new (::operator new(sizeof(Index) + size)) Index{{}, {}, size});
    auto* copy = reinterpret_cast<plugin::Header*>(index_.get() + 1);
    index_->headers = {copy, headers.size};
    auto keep = [next = reinterpret_cast<uint8_t*>(copy + headers.size)](plugin::ByteView text) mutable {
      if (!text.empty()) std::memcpy(next, text.data, text.size);
      return plugin::ByteView(std::exchange(next, next + text.size), text.size);
    };
    for (size_t i = 0; i < texts.size(); ++i) index_->texts[i] = keep(texts[i]);
    for (const plugin::Header& header : headers)
      new (copy++) plugin::Header{keep(header.name), keep(header.value)};
  }

  plugin::ByteView text(size_t i) const { return index_ ? index_->texts[i] : plugin::ByteView(); }
  plugin::View<plugin::Header> headers() const {
    return index_ ? index_->headers : plugin::View<plugin::Header>();
  }
  uint64_t size() const { return index_ ? index_->size : 0; }

 private:
  // The headers and then the bytes follow it.
  struct Index {
    Texts texts;
    plugin::View<plugin::Header> headers;
    uint64_t size;
  };
  struct Free {
    void operator()(Index* index) const { ::operator delete(index); }
  };
  std::unique_ptr<Index, Free> index_;
};

}  // namespace quorate::host
