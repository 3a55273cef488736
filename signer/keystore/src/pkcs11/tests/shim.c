/* A PKCS#11 library for tests, which forwards to another one and imitates the documented quirks of a device.
 * It follows the vendors' documents and published libraries, and has never been compared with the devices.
 *
 *   cc -shared -fPIC -I/usr/include/p11-kit-1 -DMODULE='"libsofthsm2.so"' -DDEVICE=cloudhsm shim.c
 */
#include <dlfcn.h>
#include <p11-kit/pkcs11.h>
#include <stdlib.h>
#include <string.h>

static const enum {
  /* "AWS CloudHSM User Guide": the PKCS #11 library's attributes, mechanisms and known issues. In FIPS mode. */
  cloudhsm,
  /* Yubico's yubihsm-shell, pkcs11/util_pkcs11.c. */
  yubihsm,
  /* Nitrokey's nethsm-pkcs11, features.md and backend/db/object.rs. */
  nethsm,
  /* "Luna HSM 7 SDK Reference": CKM_AES_GCM. In FIPS mode. */
  luna,
  /* No real device: it demands a zeroed nonce like CloudHSM, but then encrypts with that. */
  zerononce,
  /* No real device: it overwrites every nonce with the same one. */
  fixednonce,
  /* No quirk, but workarounds for two defects. NSS 3.87 can't read NSS_LIB_PARAMS, so this passes it to C_Initialize.
   * NSS 3.110 overstates the length of an Ed25519 signature, and then rejects a buffer of that length. */
  nss,
} device = DEVICE;

static CK_FUNCTION_LIST real, ours;
/* The nonce that Luna appends. A thread finishes one encryption before it begins the next. */
static _Thread_local CK_BYTE appended[16];
static _Thread_local CK_MECHANISM_TYPE signing;

static CK_ATTRIBUTE *find(CK_ATTRIBUTE *template, CK_ULONG count, CK_ATTRIBUTE_TYPE type) {
  for (CK_ULONG i = 0; i < count; i++)
    if (template[i].type == type && template[i].pValue) return &template[i];
  return NULL;
}

static int has_flag(CK_ATTRIBUTE *template, CK_ULONG count, CK_ATTRIBUTE_TYPE type, CK_BBOOL value) {
  CK_ATTRIBUTE *flag = find(template, count, type);
  return flag && *(CK_BBOOL *)flag->pValue == value;
}

static void set_flag(CK_ATTRIBUTE *template, CK_ULONG count, CK_ATTRIBUTE_TYPE type, CK_BBOOL value) {
  CK_ATTRIBUTE *flag = find(template, count, type);
  if (flag && flag->ulValueLen == 1) *(CK_BBOOL *)flag->pValue = value;
}

static CK_RV initialize(void *arguments) {
  /* NSS's arguments have one more field than the standard's, and use the standard's last one. */
  struct { CK_C_INITIALIZE_ARGS standard; void *reserved; } extended = {0};
  if (device != nss) return real.C_Initialize(arguments);
  extended.standard.flags = CKF_OS_LOCKING_OK;
  extended.standard.pReserved = getenv("NSS_LIB_PARAMS");
  return real.C_Initialize(&extended);
}

static CK_RV open_session(CK_SLOT_ID slot, CK_FLAGS flags, void *application, CK_NOTIFY notify, CK_SESSION_HANDLE *session) {
  if (device == cloudhsm && !(flags & CKF_RW_SESSION)) return CKR_FUNCTION_FAILED;
  return real.C_OpenSession(slot, flags, application, notify, session);
}

static CK_RV generate_key_pair(CK_SESSION_HANDLE session, CK_MECHANISM *mechanism, CK_ATTRIBUTE *public, CK_ULONG publics,
                               CK_ATTRIBUTE *private, CK_ULONG privates, CK_OBJECT_HANDLE *public_key, CK_OBJECT_HANDLE *private_key) {
  int is_edwards = mechanism->mechanism == CKM_EC_EDWARDS_KEY_PAIR_GEN;
  CK_ATTRIBUTE *curve = find(public, publics, CKA_EC_PARAMS);
  if (device == cloudhsm) {
    if (is_edwards) return CKR_MECHANISM_INVALID;
    if (has_flag(public, publics, CKA_PRIVATE, CK_FALSE)) return CKR_ATTRIBUTE_VALUE_INVALID;
    if (has_flag(private, privates, CKA_SIGN_RECOVER, CK_FALSE)) return CKR_TEMPLATE_INCONSISTENT;
  }
  if (device == yubihsm) {
    if (has_flag(public, publics, CKA_PRIVATE, CK_TRUE)) return CKR_ATTRIBUTE_VALUE_INVALID;
    if (is_edwards && (!curve || curve->ulValueLen != 14 || memcmp(curve->pValue, "\023\014edwards25519", 14)))
      return CKR_CURVE_NOT_SUPPORTED;
  }
  return real.C_GenerateKeyPair(session, mechanism, public, publics, private, privates, public_key, private_key);
}

static CK_RV get_attributes(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE object, CK_ATTRIBUTE *template, CK_ULONG count) {
  CK_RV result = real.C_GetAttributeValue(session, object, template, count);
  CK_KEY_TYPE type = CKK_AES;
  CK_ATTRIBUTE query = {CKA_KEY_TYPE, &type, sizeof type};
  if (device != nethsm) return result;
  real.C_GetAttributeValue(session, object, &query, 1);
  set_flag(template, count, CKA_LOCAL, CK_FALSE);
  if (type != CKK_AES) set_flag(template, count, type == CKK_RSA ? CKA_DECRYPT : CKA_DERIVE, CK_TRUE);
  return result;
}

static CK_RV encrypt_init(CK_SESSION_HANDLE session, CK_MECHANISM *mechanism, CK_OBJECT_HANDLE key) {
  static const CK_BYTE zeros[12];
  if (device == yubihsm || device == nethsm) return CKR_MECHANISM_INVALID;
  CK_GCM_PARAMS gcm = *(CK_GCM_PARAMS *)mechanism->pParameter;
  CK_MECHANISM changed = {CKM_AES_GCM, &gcm, sizeof gcm};
  if (device == cloudhsm || device == zerononce)
    if (gcm.ulIvLen != 12 || memcmp(gcm.pIv, zeros, 12)) return CKR_MECHANISM_PARAM_INVALID;
  if (device == fixednonce) memset(gcm.pIv, 7, gcm.ulIvLen);
  if (device == luna) {
    if (gcm.ulIvLen != 0) return CKR_MECHANISM_PARAM_INVALID;
    gcm.pIv = appended;
    gcm.ulIvLen = sizeof appended;
    gcm.ulIvBits = 8 * sizeof appended;
  }
  if (device == cloudhsm || device == luna) {
    CK_RV result = real.C_GenerateRandom(session, gcm.pIv, gcm.ulIvLen);
    if (result != CKR_OK) return result;
  }
  return real.C_EncryptInit(session, &changed, key);
}

static CK_RV encrypt(CK_SESSION_HANDLE session, CK_BYTE *data, CK_ULONG length, CK_BYTE *output, CK_ULONG *output_length) {
  if (device != luna) return real.C_Encrypt(session, data, length, output, output_length);
  if (output && *output_length < length + 16 + sizeof appended) return CKR_BUFFER_TOO_SMALL;
  CK_RV result = real.C_Encrypt(session, data, length, output, output_length);
  if (result != CKR_OK) return result;
  if (output) memcpy(output + *output_length, appended, sizeof appended);
  *output_length += sizeof appended;
  return CKR_OK;
}

static CK_RV nss_sign_init(CK_SESSION_HANDLE session, CK_MECHANISM *mechanism, CK_OBJECT_HANDLE key) {
  signing = mechanism->mechanism;
  return real.C_SignInit(session, mechanism, key);
}

static CK_RV nss_sign(CK_SESSION_HANDLE session, CK_BYTE *data, CK_ULONG length, CK_BYTE *output, CK_ULONG *output_length) {
  CK_RV result = real.C_Sign(session, data, length, output, output_length);
  if (result == CKR_OK && !output && signing == CKM_EDDSA) *output_length = 64;
  return result;
}

CK_RV C_GetFunctionList(CK_FUNCTION_LIST **list) {
  void *module = dlopen(MODULE, RTLD_NOW);
  CK_C_GetFunctionList get = module ? (CK_C_GetFunctionList)dlsym(module, "C_GetFunctionList") : NULL;
  if (!get || get(list) != CKR_OK) return CKR_GENERAL_ERROR;
  ours = real = **list;
  ours.C_Initialize = initialize;
  ours.C_OpenSession = open_session;
  ours.C_GenerateKeyPair = generate_key_pair;
  ours.C_GetAttributeValue = get_attributes;
  ours.C_EncryptInit = encrypt_init;
  ours.C_Encrypt = encrypt;
  *list = &ours;
  return CKR_OK;
}

/* Only NSS gets the functions of PKCS#11 3.0. Older headers lack their types, and newer ones declare this name. */
struct interface { const char *name; void *functions; CK_FLAGS flags; };
CK_RV get_interface(void *name, void *version, struct interface **result, CK_FLAGS flags) __asm__("C_GetInterface");
CK_RV get_interface(void *name, void *version, struct interface **result, CK_FLAGS flags) {
  static struct { CK_FUNCTION_LIST version_2; void *added[24]; } functions;
  static struct interface interface = {"PKCS 11", &functions, 0};
  CK_FUNCTION_LIST *list;
  *result = NULL;
  if (device != nss) return CKR_OK;
  if (C_GetFunctionList(&list) != CKR_OK) return CKR_GENERAL_ERROR;
  __typeof__(get_interface) *get = dlsym(dlopen(MODULE, RTLD_NOW), "C_GetInterface");
  if (!get || get(name, version, result, flags) != CKR_OK) return CKR_GENERAL_ERROR;
  memcpy(&functions, (*result)->functions, sizeof functions);
  functions.version_2.version.minor = 0;
  functions.version_2.C_Initialize = initialize;
  functions.version_2.C_SignInit = nss_sign_init;
  functions.version_2.C_Sign = nss_sign;
  *result = &interface;
  return CKR_OK;
}
