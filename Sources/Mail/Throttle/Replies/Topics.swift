// Topics.swift - the vocabulary of the scoring stage: which words speak of which topic.
//
// `word` also matches its plural, `stem*` matches any ending, and `_` joins words. Write without
// capitals, accents, articles and auxiliary verbs. The longest entry wins, so "no_longer" is not
// also "no". A new word for a known topic needs no new weight.
// See       Weights; Docs/Internals/Delivery.md#replies.

enum Topics {
    static let all = Self.subjects + Self.predicates + Self.causes

    /// Shortly after "not", the first topic counts as the second.
    static let opposites = [
        ("exist", "unknown"), ("valid", "invalid"), ("active", "inactive"), ("allowed", "refused"),
        ("wanted", "blocked"),
    ]

    /// What a reply speaks of.
    private static let subjects: [(name: String, words: String)] = [
        (
            "box",
            """
            mailbox* mail_box inbox* box maildir* mailfolder folder postfach* boite casella buzon*
            caixa skrzynk* schrank* postvak postbus brevlad* ящик
            """
        ),
        (
            "user",
            """
            user username userid account* acct alias* subscriber person employee customer someone
            local_part localpart utilisateur* compte benutzer* nutzer* konto usuario* cuenta conta
            utente gebruiker* uzytkownik* uzivatel* anvandar* bruger* bruker* kayttaj* kullan*
            пользовател* Пользовател*
            """
        ),
        (
            "recipient",
            """
            recip* recep* recipient_address* recipient_e_mail rcpt* receiver addressee destinat*
            empfang* empfaeng* adresat* odbiorc* ontvanger* geadresseerd* mottag* modtag* prijemc*
            получател* адресат*
            """
        ),
        (
            "address",
            """
            address* addr adres* email_address* e_mail_address* mail_address* direccion* endereco*
            indirizz* адрес*
            """
        ),
        // Postfix begins many refusals so, whatever their cause.
        ("postfix", "recipient_address_rejected"),
        // Stock phrases, listed so that their words count for nothing else.
        (
            "stock",
            """
            requested_action_not_taken requested_mail_action_not_taken requested_action_aborted
            requested_mail_action_aborted in_reply_to_rcpt_to_command #ip_said
            in_reply_to_end_of_data_command in_reply_to_data_command no_thank* system_administrator
            or_not_local rcpt_to
            """
        ),
        ("quoted", "#address"),
        (
            "sender",
            """
            sender* mail_from mailfrom from_address* from_domain from_name return_path
            return_address* reverse_path envelope_from originator sending_address* sending_domain
            absender* expediteur* emetteur* remitente* remetente* mittente afzender* nadawc*
            envfrom your_account отправител*
            """
        ),
        (
            "client",
            """
            ip ip_address* ipv4 ipv6 #ip client* client_host netblock netrange subnet asn isp cidr
            range your_server your_host your_mail_server your_network your_mta sending_server
            sending_host sending_mta calling_host connecting_host remote_host your_provider
            your_address sending_ip your_ip votre_serveur su_servidor ihr_server
            """
        ),
        ("you", "you your youre ihre* votre vous"),
        ("from", "from von"),
        ("here", "here we our us my me this_server this_system this_host local locally hier ici"),
        ("server", "server* system* host* machine* mta service* site serveur* servidor* gateway"),
        ("domain", "domain* domein* domen* dominio* tld zone домен*"),
        (
            "message",
            """
            message* msg mail email e_mail nachricht* mensaj* mensag* messagg* courri* correo
            bericht* wiadomo* письм* сообщени*
            """
        ),
        (
            "connection",
            "connect* session* concurren* simultan* parallel connexion* conexi* verbind*"
        ),
        (
            "group",
            "group* member* moderat* post posting subscribed distribution mailing_list staff"
        ),
        (
            "dns",
            """
            dns mx record resolv* resolut* unresolv* lookup* look_up looking_up nxdomain servfail
            exchanger nameserver name_server cname aufloes* auflos*
            """
        ),
        ("route", "route* routing routab* unrout* destination*"),
        ("hostname", "hostname* host_name fqdn helo_name ptr rdns reverse* generic"),
        ("hello", "helo* ehlo* lhlo hello greet*"),
        (
            "command",
            """
            command* cmd verb syntax* syntact* param* argument* option* extension* protocol* bdat
            vrfy expn etrn rset xclient esmtp pipelin* synchroni* bracket* input operand attribute
            qualified befehl* comando*
            """
        ),
        ("order", "first before after already sequence* order nested expected previous twice"),
        (
            "format",
            """
            header* mime* encod* charset* character* ascii utf* unicode 8bit 7bit crlf cr lf bare
            linefeed* newline* line date field format* structur* boundary rfc* complian* conform*
            pars* malform* corrupt* message_id standard
            """
        ),
    ]

    /// What it says about that.
    private static let predicates: [(name: String, words: String)] = [
        (
            "not",
            """
            not no non never none unable without nothing neither nicht kein* pas aucun* nao nie niet
            geen inte ikke ei nessun* ningun* не нет
            """
        ),
        (
            "exist",
            """
            exist* found find known know such locate* recogni* reconnu* registered present defined
            created gefunden bekannt vorhanden trouv* encontr* trovat* esist* bestaat istniej* finns
            findes найден* существ*
            """
        ),
        (
            "unknown",
            """
            unknown unkown nonexist* non_exist* inexist* inesist* unrecogni* unregistered
            undeliverable_address no_one nobody notfound nosuch* misspel* typo unbekannt* inconnu*
            introuvable desconoc* desconhec* sconosciut* onbekend* nieznan* neexist* neznam* okand*
            ukendt ukjent tuntematon bilinm* ismeretlen неизвест*
            """
        ),
        (
            "invalid",
            """
            invalid* bad wrong incorrect* illegal* improper* bogus broken ungult* unguelt* errat*
            ongeldig* nieprawid* ogiltig* falsch*
            """
        ),
        ("missing", "missing lack* empty blank null absent fehl* manqu*"),
        ("valid", "valid valida valido valide proper* correct* gultig* gueltig*"),
        ("verify", "verif* unverif* validat* check* callout callback confirm* pruf*"),
        (
            "inactive",
            """
            disab* inactiv* inaktiv* inactif inattiv* inativ* deactiv* deaktiv* desactiv* desativ*
            disattiv* deshabilit* suspen* sospes* frozen freez* dormant delet* removed purged
            terminated closed cancel* discontinu* decommission* retired archived abandon* locked
            paused parked obsolete defunct left moved no_longer any_more anymore noactivity unused
            unpaid payment turned_off shut_off switched_off ended read_only geloscht geloescht
            supprim* eliminad* nieaktywn* opgeheven удален* отключен*
            """
        ),
        ("active", "activ* enabl* in_use aktiv* actif"),
        ("expired", "expir* lapsed abgelaufen scadut* caducad*"),
        (
            "refused",
            """
            reject* refus* denied deny denies declin* prohibit* forbid* disallow* unaccept*
            unauthori* restrict* dropped abgelehnt abgewiesen verweiger* verboten rejet* interdit*
            rechaz* denegad* rejeit* recusad* rifiut* negat* geweigerd odrzuc* отклон* запрещ*
            """
        ),
        (
            "blocked",
            """
            block* ban banned barred shun* unwelcome dislike* untrusted blok* bloq* blocc* gesperrt
            sperr* geblok* zablok* заблок*
            """
        ),
        (
            "allowed",
            """
            allow* permit* permis* accept* authoriz* authoris* access take erlaubt zulass* zulaess*
            akzept* autori* acept* aceit* accett* consent* toegestaan may
            """
        ),
        ("wanted", "want* wish* welcom* like liked trust* approv* whitelist* allowlist*"),
        ("receive", "receiv* deliver* incoming inbound recev* recib* receb* ricev* zustell*"),
        ("send", "send sending sent submit* submission outgoing outbound envoy* envi* senden"),
        ("required", "requir* must need* mandatory should only enforc* erforder* requi* oblig*"),
        (
            "failed",
            "fail* error* err problem* trouble fault* exception* fehler* echec erreur* erro"
        ),
        ("unavailable", "unavail* not_avail* undeliver* unreach* indisponib* недоступ*"),
        (
            "unsupported",
            "unsupport* unimplement* not_support* not_implement* not_understood unexpected"
        ),
        (
            "exceeded",
            """
            exceed* excess* over above beyond reached hit exhaust* used_up out_of overdrawn
            insufficient enough more_than uberschr* ueberschr* erreicht depass* atteint* exced*
            superad* superat* esaurit* overschr* przekrocz* превыш*
            """
        ),
        ("limit", "limit* max maxim* threshold cap allowance credit budget sendelimit лимит*"),
        ("many", "too_many too_much too_often many number count amount trop_de zu_viel* demasiad*"),
        (
            "mismatch",
            """
            mismatch* match* align* same equal* differ* belong* owned own forg* fake* spoof*
            masquerad* impersonat* pretend* identity send_as behalf
            """
        ),
    ]

    /// Words that point to one class by themselves.
    private static let causes: [(name: String, words: String)] = [
        (
            "full",
            """
            full overflow* overquota storage space diskspace disk disc capacity allocation voll
            speicher* plein* llen* pien* chei* vol plna pelna przepe* spazio espac* переполн*
            """
        ),
        ("quota", "quota* quote cuota* cota kontingent* квот*"),
        (
            "size",
            """
            size* oversize* large* big bigger huge heavy byte kb mb megabyte kilobyte octet gross*
            groess* gros taille volumin* grande taman* dimension* groot rozmiar* размер*
            """
        ),
        ("long", "long longer length*"),
        (
            "spam",
            """
            spam* antispam* junk* unsolicit* bulk* ube uce advertis* marketing scam* fraud* phish*
            unwanted suspici* suspect* werbung indesir* pourriel* dcc bayes* спам*
            """
        ),
        (
            "malware",
            """
            virus* antivirus* viren malware infect* malicious trojan* worm threat* macro exe
            executable* attach* archive dangerous harmful unsafe sanesecurity clam* dlp anhang*
            """
        ),
        (
            "content",
            """
            content* contain* body subject keyword* phrase* word language offensive obscen* profan*
            taboo sensitive url* uri link inhalt* contenu* contenid* conteud*
            """
        ),
        ("filter", "filter* filtr* scan* score* scoring point classif* detect* quarantin* flagged"),
        ("policy", "polic* rule administrativ* security violat* richtlinie* politi* acl"),
        (
            "list",
            """
            blacklist* blocklist* denylist* black_list* block_list* deny_list listed listing rbl*
            dnsbl* #listurl #listhost delist* unblock* blocked_using badmailfrom
            """
        ),
        (
            "reputation",
            """
            reputa* abus* complain* spammer* spamming compromis* dynamic* dialup dial_up dsl
            residential proxy history country countries region geo* botnet harvest* spamtrap*
            """
        ),
        ("signature", "spf dkim* dmarc arc domainkey* signature* unsigned batv prvs srs"),
        (
            "login",
            """
            auth authenticat* authentif* authentis* unauthenticat* autentic* login* log_in logon
            logged sign_in authorization passwor* credential* sasl oauth* token api_key anmeld*
            """
        ),
        (
            "relay",
            """
            relay* relai* forward* weiterleit* third_party hosted serve served authoritative
            responsible handle* rcpthost* outside external foreign nonlocal non_local not_local
            """
        ),
        (
            "tls",
            """
            tls* starttls ssl* encrypt* unencrypt* cipher* handshake certific* plaintext cleartext
            plain insecure secure verschlu* chiffr* cifrad* dane
            """
        ),
        ("loop", "loop* hop cycle* circular circle recursi* mailschleife boucle bucle"),
        (
            "rate",
            """
            rate ratelimit* throttl* frequen* fast faster quick* rapid* slow* burst* flood* tarpit*
            volume traffic speed reduce
            """
        ),
        ("period", "hour* daily day today minute second per period interval hora* stunde* heure*"),
        ("greylist", "greylist* graylist* grey gray postgrey triplet"),
        (
            "later",
            """
            later again retry* temporar* tempfail transient defer* delay* wait* moment currently
            this_time come_back tomorrow spater spaeter vorubergeh* plus_tard tarde
            """
        ),
        (
            "outage",
            """
            busy overload* load maintenance down shutting shutdown timeout* timed_out time_out idle
            resource* memory migrat* offline reset lost queue* spool*
            """
        ),
        ("internal", "internal config* misconfig* database ldap sql backend process* write file"),
    ]
}
