#include "wire/table.h"

#include <algorithm>

namespace quorate::wire {

std::string_view EnumTable::name_of(int32_t number) const {
  for (size_t i = 0; i < count; i++)
    if (values[i].number == number) return values[i].name;
  return {};
}

const EnumValue* EnumTable::find(std::string_view name) const {
  const auto upper = [](char c) { return c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c; };
  for (size_t i = 0; i < count; i++)
    if (std::ranges::equal(values[i].name, name, {}, upper, upper)) return &values[i];
  return nullptr;
}

}  // namespace quorate::wire
