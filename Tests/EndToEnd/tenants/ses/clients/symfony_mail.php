<?php
// Sends one message with Symfony Mailer: symfony_mail.php DSN FROM TO BCC FILE

require 'Symfony/Component/HttpClient/autoload.php';
require 'Symfony/Component/Mailer/autoload.php';
require 'Symfony/Component/Mailer/Bridge/Amazon/autoload.php';

use Symfony\Component\Mailer\Mailer;
use Symfony\Component\Mailer\Transport;
use Symfony\Component\Mime\Email;

[, $dsn, $sender, $to, $bcc, $file] = $argv;
$message = (new Email())->from("Jörg <$sender>")->to($to)->bcc($bcc)->subject('Grüße')
    ->text('Hello.')->html('<p>Hello.</p>');
if ($file !== '') {
    $message->attachFromPath($file);
}
(new Mailer(Transport::fromDsn($dsn)))->send($message);
