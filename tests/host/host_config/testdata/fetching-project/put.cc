// put ENDPOINT KEY VALUE
#include <quorate/client/client.h>

#include <iostream>

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  auto client = quorate::client::Client::connect({.endpoints = {argv[1]}});
  const quorate::client::Status status =
      client.ok() ? client->put(argv[2], argv[3]).status() : client.status();
  if (!status.ok()) std::cerr << status.to_string() << "\n";
  return status.ok() ? 0 : 1;
}
