/* Completes a handshake with 127.0.0.1. The arguments are the CA's file, the name to verify, and the port. */
#include <mbedtls/ctr_drbg.h>
#include <mbedtls/entropy.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <stdio.h>

static mbedtls_entropy_context entropy;
static mbedtls_ctr_drbg_context generator;
static mbedtls_x509_crt authorities;
static mbedtls_ssl_config config;
static mbedtls_ssl_context session;
static mbedtls_net_context connection;

int main(int count, char **arguments) {
    if (count != 4) return 2;
    mbedtls_entropy_init(&entropy);
    mbedtls_ctr_drbg_init(&generator);
    mbedtls_x509_crt_init(&authorities);
    mbedtls_ssl_config_init(&config);
    mbedtls_ssl_init(&session);
    if (mbedtls_ctr_drbg_seed(&generator, mbedtls_entropy_func, &entropy, NULL, 0) ||
        mbedtls_x509_crt_parse_file(&authorities, arguments[1]) ||
        mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM,
                                    MBEDTLS_SSL_PRESET_DEFAULT))
        return 2;
    mbedtls_ssl_conf_rng(&config, mbedtls_ctr_drbg_random, &generator);
    mbedtls_ssl_conf_ca_chain(&config, &authorities, NULL);
    mbedtls_ssl_conf_authmode(&config, MBEDTLS_SSL_VERIFY_REQUIRED);
    if (mbedtls_ssl_setup(&session, &config) || mbedtls_ssl_set_hostname(&session, arguments[2]) ||
        mbedtls_net_connect(&connection, "127.0.0.1", arguments[3], MBEDTLS_NET_PROTO_TCP))
        return 2;
    mbedtls_ssl_set_bio(&session, &connection, mbedtls_net_send, mbedtls_net_recv, NULL);
    int error = mbedtls_ssl_handshake(&session);
    if (error) printf("error -0x%x, flags 0x%x\n", -error, mbedtls_ssl_get_verify_result(&session));
    return error != 0;
}
