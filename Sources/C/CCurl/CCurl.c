#define CURL_DISABLE_TYPECHECK
#include "CCurl.h"

#include <dlfcn.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>

#define FUNCTIONS(each) \
    each(curl_global_init) each(curl_easy_init) each(curl_easy_cleanup) each(curl_easy_perform) \
    each(curl_easy_strerror) each(curl_easy_setopt) each(curl_easy_getinfo) each(curl_slist_append) \
    each(curl_slist_free_all) each(curl_easy_send) each(curl_easy_recv)
#define DECLARE(name) static __typeof__(name) *loaded_##name;
#define FIND(name) if (!(loaded_##name = dlsym(library, #name))) return;

FUNCTIONS(DECLARE)
static bool is_loaded;

static void load(void) {
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    FUNCTIONS(FIND)
    is_loaded = loaded_curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

bool godwit_curl_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return is_loaded;
}

CURL *godwit_curl_open(void) { return loaded_curl_easy_init(); }
void godwit_curl_close(CURL *handle) { loaded_curl_easy_cleanup(handle); }
CURLcode godwit_curl_perform(CURL *handle) { return loaded_curl_easy_perform(handle); }
const char *godwit_curl_reason(CURLcode code) { return loaded_curl_easy_strerror(code); }
void godwit_curl_free(struct curl_slist *list) { loaded_curl_slist_free_all(list); }

struct curl_slist *godwit_curl_append(struct curl_slist *list, const char *line) {
    return loaded_curl_slist_append(list, line);
}

CURLcode godwit_curl_set_number(CURL *handle, CURLoption option, long value) {
    return loaded_curl_easy_setopt(handle, option, value);
}

CURLcode godwit_curl_set_text(CURL *handle, CURLoption option, const char *value) {
    return loaded_curl_easy_setopt(handle, option, value);
}

CURLcode godwit_curl_set_pointer(CURL *handle, CURLoption option, void *value) {
    return loaded_curl_easy_setopt(handle, option, value);
}

CURLcode godwit_curl_set_receiver(CURL *handle, CURLoption option, curl_write_callback receiver) {
    return loaded_curl_easy_setopt(handle, option, receiver);
}

CURLcode godwit_curl_set_watcher(CURL *handle, curl_xferinfo_callback watcher) {
    return loaded_curl_easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, watcher);
}

CURLcode godwit_curl_set_guard(CURL *handle, curl_opensocket_callback guard) {
    return loaded_curl_easy_setopt(handle, CURLOPT_OPENSOCKETFUNCTION, guard);
}

int godwit_curl_peer(const struct curl_sockaddr *peer, char *host, socklen_t size) {
    if (getnameinfo(&peer->addr, peer->addrlen, host, size, NULL, 0, NI_NUMERICHOST) != 0) return -1;
    // The port has the same place in both families.
    return ntohs(((const struct sockaddr_in *)&peer->addr)->sin_port);
}

curl_socket_t godwit_curl_socket(const struct curl_sockaddr *peer) {
    return socket(peer->family, peer->socktype | SOCK_CLOEXEC, peer->protocol);
}

CURLcode godwit_curl_send(CURL *handle, const void *bytes, size_t size, size_t *count) {
    return loaded_curl_easy_send(handle, bytes, size, count);
}

CURLcode godwit_curl_receive(CURL *handle, void *bytes, size_t size, size_t *count) {
    return loaded_curl_easy_recv(handle, bytes, size, count);
}

void godwit_curl_wait(CURL *handle, bool to_write, int milliseconds) {
    struct pollfd watched = {.fd = CURL_SOCKET_BAD, .events = to_write ? POLLOUT : POLLIN};
    loaded_curl_easy_getinfo(handle, CURLINFO_ACTIVESOCKET, &watched.fd);
    poll(&watched, 1, milliseconds);
}

long godwit_curl_status(CURL *handle) {
    long status = 0;
    loaded_curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &status);
    return status;
}
