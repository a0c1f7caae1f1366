// What a unary call between members carries: a question is u32 crc32c | bytes, an answer u32 crc32c | u8 code
// | bytes, or the text of the error. The checksum is of the method's name and of everything behind it. TCP's
// lets a flipped bit through now and then; this one notices it, in the outcome, too. A Hello and its Welcome
// are both sealed as questions.
#pragma once

#include <array>
#include <string_view>

#include "api/errors.h"
#include "quorate/plugin/base.h"

namespace quorate::peer {

using Sealed = std::array<plugin::Buffer, 2>;  // one message, in pieces

Sealed seal_question(std::string_view method, plugin::Buffer bytes);
Sealed seal_answer(std::string_view method, const api::RpcError& error, plugin::Buffer bytes);
// False: not what was sealed for that method.
bool open_question(std::string_view method, const plugin::Buffer& message, plugin::Buffer* bytes);
bool open_answer(std::string_view method, const plugin::Buffer& message, api::RpcError* error,
                 plugin::Buffer* bytes);

}  // namespace quorate::peer
