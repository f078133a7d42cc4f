#include "CExpat.h"

#include <dlfcn.h>
#include <expat.h>
#include <pthread.h>

#define FUNCTIONS(each) \
    each(XML_ParserCreate) each(XML_ParserFree) each(XML_SetUserData) each(XML_SetElementHandler) \
    each(XML_SetCharacterDataHandler) each(XML_SetStartDoctypeDeclHandler) each(XML_StopParser) each(XML_Parse)
#define DECLARE(name) static __typeof__(name) *loaded_##name;
#define FIND(name) if (!(loaded_##name = dlsym(library, #name))) return;

FUNCTIONS(DECLARE)
static bool is_loaded;

static void load(void) {
    void *library = dlopen("libexpat.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    FUNCTIONS(FIND)
    is_loaded = true;
}

bool godwit_expat_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return is_loaded;
}

struct parse {
    XML_Parser parser;
    godwit_expat_reader reader;
    int depth_left;
};

static void on_open(void *data, const char *name, const char **attributes) {
    struct parse *parse = data;
    parse->reader.open(parse->reader.context, name);
    if (--parse->depth_left < 0) loaded_XML_StopParser(parse->parser, XML_FALSE);
}

static void on_close(void *data, const char *name) {
    struct parse *parse = data;
    parse->depth_left++;
    parse->reader.close(parse->reader.context);
}

static void on_text(void *data, const char *bytes, int count) {
    struct parse *parse = data;
    parse->reader.text(parse->reader.context, bytes, count);
}

static void on_type(void *data, const char *name, const char *system, const char *public, int has_subset) {
    loaded_XML_StopParser(((struct parse *)data)->parser, XML_FALSE);
}

bool godwit_expat_parse(const char *bytes, int count, int depth_limit, godwit_expat_reader reader) {
    struct parse parse = {loaded_XML_ParserCreate(NULL), reader, depth_limit};
    if (!parse.parser) return false;
    loaded_XML_SetUserData(parse.parser, &parse);
    loaded_XML_SetElementHandler(parse.parser, on_open, on_close);
    loaded_XML_SetCharacterDataHandler(parse.parser, on_text);
    loaded_XML_SetStartDoctypeDeclHandler(parse.parser, on_type);
    bool is_read = loaded_XML_Parse(parse.parser, bytes, count, XML_TRUE) == XML_STATUS_OK;
    loaded_XML_ParserFree(parse.parser);
    return is_read;
}
