// libcurl, loaded when it is first needed: with all that it links to, it takes megabytes that most agents can spare.
#pragma once
#include <curl/curl.h>
#include <stdbool.h>

// Loads and starts the library, once. Nothing below may be called unless this has returned true.
bool godwit_curl_load(void);

CURL *godwit_curl_open(void);
void godwit_curl_close(CURL *handle);
CURLcode godwit_curl_perform(CURL *handle);
const char *godwit_curl_reason(CURLcode code);
struct curl_slist *godwit_curl_append(struct curl_slist *list, const char *line);
void godwit_curl_free(struct curl_slist *list);

// curl_easy_setopt and curl_easy_getinfo are variadic, so Swift cannot call them.
CURLcode godwit_curl_set_number(CURL *handle, CURLoption option, long value);
CURLcode godwit_curl_set_text(CURL *handle, CURLoption option, const char *value);
CURLcode godwit_curl_set_pointer(CURL *handle, CURLoption option, void *value);
CURLcode godwit_curl_set_receiver(CURL *handle, CURLoption option, curl_write_callback receiver);
CURLcode godwit_curl_set_watcher(CURL *handle, curl_xferinfo_callback watcher);
CURLcode godwit_curl_set_guard(CURL *handle, curl_opensocket_callback guard);
/// Writes the IP address that a connection is for, and returns its port; -1 if it has none.
int godwit_curl_peer(const struct curl_sockaddr *peer, char *host, socklen_t size);
/// Opens the socket that libcurl would open without a guard.
curl_socket_t godwit_curl_socket(const struct curl_sockaddr *peer);
long godwit_curl_status(CURL *handle);

// For a handle that has only connected. Sending and receiving never block, and return CURLE_AGAIN instead.
CURLcode godwit_curl_send(CURL *handle, const void *bytes, size_t size, size_t *count);
CURLcode godwit_curl_receive(CURL *handle, void *bytes, size_t size, size_t *count);
void godwit_curl_wait(CURL *handle, bool to_write, int milliseconds);
