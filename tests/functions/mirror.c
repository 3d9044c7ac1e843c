// A CGI program that answers GET with the page in its variable PAGE, and any other method with the request's body.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(void) {
  if (strcmp(getenv("REQUEST_METHOD"), "GET") == 0) {
    printf("Content-Type: text/html\n\n%s", getenv("PAGE"));
    return 0;
  }

  static char buffer[1 << 16];
  printf("Content-Type: application/octet-stream\n\n");
  for (size_t length; (length = fread(buffer, 1, sizeof buffer, stdin)) > 0;) {
    fwrite(buffer, 1, length, stdout);
  }
  return 0;
}
