// libexpat, loaded when it is first needed.
#pragma once
#include <stdbool.h>

// Loads the library, once. Nothing below may be called unless this has returned true.
bool godwit_expat_load(void);

// Who is told of the parts of a document, in their order.
typedef struct {
    void *context;
    void (*open)(void *context, const char *name);
    void (*text)(void *context, const char *bytes, int count);
    void (*close)(void *context);
} godwit_expat_reader;

// False for what is not well-formed, is nested deeper than the limit, or has a document type, which could declare
// entities that grow without bound.
bool godwit_expat_parse(const char *bytes, int count, int depth_limit, godwit_expat_reader reader);
