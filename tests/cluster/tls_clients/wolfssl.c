/* Completes a handshake with 127.0.0.1. The arguments are the CA's file, the name to verify, and the port. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <wolfssl/options.h>
#include <wolfssl/ssl.h>

int main(int count, char **arguments) {
    if (count != 4) return 2;
    wolfSSL_Init();
    WOLFSSL_CTX *context = wolfSSL_CTX_new(wolfTLS_client_method());
    if (wolfSSL_CTX_load_verify_locations(context, arguments[1], NULL) != WOLFSSL_SUCCESS) return 2;
    wolfSSL_CTX_set_verify(context, WOLFSSL_VERIFY_PEER, NULL);
    struct sockaddr_in server = {AF_INET, htons(atoi(arguments[3])), {htonl(INADDR_LOOPBACK)}};
    int connection = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(connection, (struct sockaddr *)&server, sizeof server)) return 2;
    WOLFSSL *session = wolfSSL_new(context);
    wolfSSL_set_fd(session, connection);
    if (wolfSSL_check_domain_name(session, arguments[2]) != WOLFSSL_SUCCESS) return 2;
    if (wolfSSL_connect(session) == WOLFSSL_SUCCESS) return 0;
    printf("error %d\n", wolfSSL_get_error(session, 0));
    return 1;
}
