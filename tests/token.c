/* A PKCS#11 module that passes every call on to SoftHSM, but behaves like the hardware that the variable QUIRK names.
 * It appends a line for each login to the file `logins` in the working directory. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef unsigned long Number;
typedef unsigned char Byte;
typedef struct { Byte version[2]; void *call[68]; } Functions;
typedef struct { Byte names[96]; Number flags; } TokenInfo;
typedef struct { Number type; Byte *value; Number length; } Attribute;

enum { GET_TOKEN_INFO = 6, LOGIN = 18, GET_ATTRIBUTE_VALUE = 24, SIGN = 43, SIGN_UPDATE = 44, SIGN_FINAL = 45 };
enum { HAS_PIN_PAD = 0x100, FINAL_TRY = 0x20000, LOCKED = 0x40000, EC_POINT = 0x181, ARGUMENTS_BAD = 7 };

static Functions real, own;
static Byte digest[32];
static int has_failed;

#define CALL(index, ...) ((Number(*)(__VA_ARGS__))real.call[index])

static int is(const char *quirk) { return strcmp(getenv("QUIRK"), quirk) == 0; }

static Number get_token_info(Number slot, TokenInfo *info) {
    Number result = CALL(GET_TOKEN_INFO, Number, TokenInfo *)(slot, info);
    if (is("pin-pad")) info->flags |= HAS_PIN_PAD;
    if (is("locked")) info->flags |= LOCKED;
    if (is("last-try")) info->flags |= has_failed ? LOCKED : FINAL_TRY;
    return result;
}

static Number login(Number session, Number user, const char *pin, Number length) {
    FILE *log = fopen("logins", "a");
    fprintf(log, "%lu\n", user);
    fclose(log);
    if (is("pin-pad")) {
        if (pin) return ARGUMENTS_BAD;
        pin = getenv("PAD");
        length = strlen(pin);
    }
    Number result = CALL(LOGIN, Number, Number, const char *, Number)(session, user, pin, length);
    has_failed = result != 0;
    return result;
}

static Number get_attribute_value(Number session, Number object, Attribute *first, Number count) {
    Number result = CALL(GET_ATTRIBUTE_VALUE, Number, Number, Attribute *, Number)(session, object, first, count);
    if (is("bare-point") && result == 0 && first->type == EC_POINT && first->value) {
        first->length -= 2;
        memmove(first->value, first->value + 2, first->length);
    }
    return result;
}

static Number sign(Number session, Byte *data, Number length, Byte *signature, Number *written) {
    Number result = CALL(SIGN, Number, Byte *, Number, Byte *, Number *)(session, data, length, signature, written);
    if (is("faulty") && signature) signature[40] ^= 1;
    return result;
}

static Number sign_update(Number session, Byte *data, Number length) {
    if (length != sizeof digest) return ARGUMENTS_BAD;
    memcpy(digest, data, length);
    return 0;
}

static Number sign_final(Number session, Byte *signature, Number *written) {
    return sign(session, digest, sizeof digest, signature, written);
}

Number C_GetFunctionList(Functions **list) {
    Number (*get)(Functions **) = dlsym(dlopen(getenv("SOFTHSM"), RTLD_NOW), "C_GetFunctionList");
    Number result = get(list);
    own = real = **list;
    own.call[GET_TOKEN_INFO] = get_token_info;
    own.call[LOGIN] = login;
    own.call[GET_ATTRIBUTE_VALUE] = get_attribute_value;
    own.call[SIGN] = sign;
    if (is("multi-part")) {
        own.call[SIGN_UPDATE] = sign_update;
        own.call[SIGN_FINAL] = sign_final;
    }
    *list = &own;
    return result;
}
