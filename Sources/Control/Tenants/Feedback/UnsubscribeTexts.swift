// UnsubscribeTexts.swift - the words of the unsubscribe pages, in the reader's language.
//
// Standard  RFC 9110 §12.5.4 (Accept-Language).

struct UnsubscribeTexts {
    typealias Notice = (title: String, advice: String)

    let language: String
    let question: String
    /// Stands under the question, and under `done`.
    let effect: String
    let button: String
    let done: String
    let unknown: Notice
    let gone: Notice
    let unavailable: Notice

    var direction: String { self.language == "ar" ? "rtl" : "ltr" }

    /// English, if the browser accepts none of the languages.
    static func best(for acceptLanguage: String) -> Self {
        var best = (texts: Self.all[0], weight: 0.0)
        for item in acceptLanguage.lowercased().filter({ !$0.isWhitespace }).split(separator: ",") {
            let parts = item.split(separator: ";")
            let weight = parts.count > 1 ? Double(parts[1].dropFirst("q=".count)) ?? 0 : 1
            let language = Self.language(of: parts.first ?? "")
            if weight > best.weight, let texts = Self.all.first(where: { $0.language == language })
            {
                best = (texts, weight)
            }
        }
        return best.texts
    }

    private static func language(of range: Substring) -> String {
        let tags = range.split { $0 == "-" || $0 == "_" }.map { String($0) }
        let isTraditional =
            tags.count > 1 && tags[0] == "zh" && ["hant", "tw", "hk", "mo"].contains(tags[1])
        return isTraditional ? "zh-Hant" : tags.first ?? ""
    }

    private static let all: [Self] = [
        Self(
            language: "en", question: "Unsubscribe?",
            effect: "You will get no more mail from this list.",
            button: "Unsubscribe", done: "You are unsubscribed",
            unknown: ("This link is not valid", "Please check that it is complete."),
            gone: ("This link is no longer valid", "Please use the link in a newer message."),
            unavailable: ("Please try again", "The service is not available now.")),
        Self(
            language: "ar", question: "هل تريد إلغاء الاشتراك؟",
            effect: "لن تتلقى المزيد من الرسائل من هذه القائمة.",
            button: "إلغاء الاشتراك", done: "تم إلغاء اشتراكك",
            unknown: ("هذا الرابط غير صالح", "يُرجى التأكد من أن الرابط كامل."),
            gone: ("لم يعد هذا الرابط صالحًا", "يُرجى استخدام الرابط الموجود في رسالة أحدث."),
            unavailable: ("يُرجى المحاولة مرة أخرى", "الخدمة غير متاحة حاليًا.")),
        Self(
            language: "de", question: "Abmelden?",
            effect: "Sie erhalten keine weiteren E-Mails von dieser Liste.",
            button: "Abmelden", done: "Sie sind abgemeldet",
            unknown: ("Dieser Link ist ungültig", "Bitte prüfen Sie, ob er vollständig ist."),
            gone: (
                "Dieser Link ist nicht mehr gültig",
                "Bitte verwenden Sie den Link aus einer neueren Nachricht."
            ),
            unavailable: (
                "Bitte versuchen Sie es erneut", "Der Dienst ist zurzeit nicht verfügbar."
            )),
        Self(
            language: "es", question: "¿Cancelar la suscripción?",
            effect: "No recibirá más correos de esta lista.",
            button: "Cancelar la suscripción", done: "Se ha cancelado su suscripción",
            unknown: ("Este enlace no es válido", "Compruebe que esté completo."),
            gone: ("Este enlace ya no es válido", "Utilice el enlace de un mensaje más reciente."),
            unavailable: ("Inténtelo de nuevo", "El servicio no está disponible en este momento.")),
        Self(
            language: "fr", question: "Se désabonner\u{A0}?",
            effect: "Vous ne recevrez plus de messages de cette liste.",
            button: "Se désabonner", done: "Votre désabonnement est confirmé",
            unknown: ("Ce lien n’est pas valide", "Veuillez vérifier qu’il est complet."),
            gone: (
                "Ce lien n’est plus valide", "Veuillez utiliser le lien d’un message plus récent."
            ),
            unavailable: ("Veuillez réessayer", "Le service est momentanément indisponible.")),
        Self(
            language: "it", question: "Annullare l’iscrizione?",
            effect: "Non riceverai più messaggi da questa lista.",
            button: "Annulla l’iscrizione", done: "Iscrizione annullata",
            unknown: ("Questo link non è valido", "Controlla che sia completo."),
            gone: ("Questo link non è più valido", "Usa il link di un messaggio più recente."),
            unavailable: ("Riprova", "Il servizio non è al momento disponibile.")),
        Self(
            language: "ja", question: "配信を停止しますか？",
            effect: "このリストからのメールは今後届かなくなります。",
            button: "配信を停止する", done: "配信を停止しました",
            unknown: ("このリンクは無効です", "リンクが途中で切れていないかご確認ください。"),
            gone: ("このリンクは使用できなくなりました", "新しいメールのリンクをご利用ください。"),
            unavailable: ("もう一度お試しください", "現在サービスをご利用いただけません。")),
        Self(
            language: "ko", question: "구독을 취소하시겠습니까?",
            effect: "이 목록의 메일이 더 이상 발송되지 않습니다.",
            button: "구독 취소", done: "구독이 취소되었습니다",
            unknown: ("유효하지 않은 링크입니다", "링크가 잘리지 않았는지 확인해 주세요."),
            gone: ("더 이상 유효하지 않은 링크입니다", "최근 메일의 링크를 이용해 주세요."),
            unavailable: ("다시 시도해 주세요", "현재 서비스를 이용할 수 없습니다.")),
        Self(
            language: "nl", question: "Afmelden?",
            effect: "U ontvangt geen e-mail meer van deze lijst.",
            button: "Afmelden", done: "U bent afgemeld",
            unknown: ("Deze link is ongeldig", "Controleer of de link volledig is."),
            gone: ("Deze link is niet meer geldig", "Gebruik de link uit een recenter bericht."),
            unavailable: ("Probeer het opnieuw", "De dienst is momenteel niet beschikbaar.")),
        Self(
            language: "pl", question: "Anulować subskrypcję?",
            effect: "Nie będziesz już otrzymywać wiadomości z tej listy.",
            button: "Anuluj subskrypcję", done: "Subskrypcja została anulowana",
            unknown: ("Ten link jest nieprawidłowy", "Sprawdź, czy jest kompletny."),
            gone: ("Ten link jest już nieważny", "Użyj linku z nowszej wiadomości."),
            unavailable: ("Spróbuj ponownie", "Usługa jest teraz niedostępna.")),
        Self(
            language: "pt", question: "Cancelar a inscrição?",
            effect: "Não receberá mais mensagens desta lista.",
            button: "Cancelar a inscrição", done: "A sua inscrição foi cancelada",
            unknown: ("Este link não é válido", "Verifique se está completo."),
            gone: ("Este link já não é válido", "Use o link de uma mensagem mais recente."),
            unavailable: ("Tente novamente", "O serviço não está disponível neste momento.")),
        Self(
            language: "ru", question: "Отписаться?",
            effect: "Вы больше не будете получать эту рассылку.",
            button: "Отписаться", done: "Вы отписались от рассылки",
            unknown: ("Ссылка недействительна", "Проверьте, вся ли ссылка скопирована."),
            gone: ("Ссылка больше не действует", "Откройте ссылку из более нового письма."),
            unavailable: ("Попробуйте ещё раз", "Сервис сейчас недоступен.")),
        Self(
            language: "sv", question: "Avsluta prenumerationen?",
            effect: "Du får inga fler mejl från den här listan.",
            button: "Avsluta prenumerationen", done: "Din prenumeration är avslutad",
            unknown: ("Länken är ogiltig", "Kontrollera att den är fullständig."),
            gone: ("Länken är inte längre giltig", "Använd länken i ett nyare meddelande."),
            unavailable: ("Försök igen", "Tjänsten är inte tillgänglig just nu.")),
        Self(
            language: "tr", question: "Abonelikten çıkılsın mı?",
            effect: "Bu listeden artık e-posta almayacaksınız.",
            button: "Abonelikten çık", done: "Abonelikten çıktınız",
            unknown: ("Bu bağlantı geçersiz", "Lütfen bağlantının eksiksiz olduğunu kontrol edin."),
            gone: (
                "Bu bağlantı artık geçerli değil",
                "Lütfen daha yeni bir iletideki bağlantıyı kullanın."
            ),
            unavailable: ("Lütfen tekrar deneyin", "Hizmet şu anda kullanılamıyor.")),
        Self(
            language: "uk", question: "Відписатися?",
            effect: "Ви більше не отримуватимете цю розсилку.",
            button: "Відписатися", done: "Ви відписалися від розсилки",
            unknown: ("Посилання недійсне", "Перевірте, чи воно повне."),
            gone: ("Посилання більше не діє", "Скористайтеся посиланням із новішого листа."),
            unavailable: ("Спробуйте ще раз", "Сервіс зараз недоступний.")),
        Self(
            language: "zh", question: "要退订吗？",
            effect: "您将不再收到此列表的邮件。",
            button: "退订", done: "您已退订",
            unknown: ("此链接无效", "请检查链接是否完整。"),
            gone: ("此链接已失效", "请使用较新邮件中的链接。"),
            unavailable: ("请重试", "服务暂时不可用。")),
        Self(
            language: "zh-Hant", question: "要取消訂閱嗎？",
            effect: "您將不再收到此清單的郵件。",
            button: "取消訂閱", done: "您已取消訂閱",
            unknown: ("此連結無效", "請檢查連結是否完整。"),
            gone: ("此連結已失效", "請使用較新郵件中的連結。"),
            unavailable: ("請再試一次", "服務暫時無法使用。")),
    ]
}
