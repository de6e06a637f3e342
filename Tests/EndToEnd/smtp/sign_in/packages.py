"""The programs and libraries that these tests need, each with its Debian package."""

PACKAGES = {
    "dovecot": "dovecot-core", "doveadm": "dovecot-core", "slapd": "slapd", "slapadd": "slapd",
    "nginx": "nginx", "msmtp": "msmtp", "gsasl": "gsasl", "swaks": "swaks",
    "smtptest": "cyrus-clients", "setsid": "util-linux"}
NGINX_MAIL = "/usr/lib/nginx/modules/ngx_mail_module.so"
LIBRARIES = {
    NGINX_MAIL: "libnginx-mod-mail",
    "/usr/lib/dovecot/modules/auth/libauthdb_ldap.so": "dovecot-ldap",
    "/usr/lib/*/sasl2/libscram.so": "libsasl2-modules",
    "/usr/lib/*/perl5/*/Net/SSLeay.pm": "libnet-ssleay-perl"}
