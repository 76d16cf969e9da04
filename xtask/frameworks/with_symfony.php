<?php

// Symfony Messenger with a worker on each node: plain and delayed messages, and one that fails in all its attempts.

use Psr\Container\ContainerInterface;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransportFactory;
use Symfony\Component\Messenger\EventListener\SendFailedMessageForRetryListener;
use Symfony\Component\Messenger\EventListener\StopWorkerOnSigtermSignalListener;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Middleware\SendMessageMiddleware;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\Transport\Sender\SendersLocator;
use Symfony\Component\Messenger\Transport\Serialization\PhpSerializer;
use Symfony\Component\Messenger\Worker;

require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';

[$messages, $failing, $deadline] = [90, -1, time() + 120];
$urls = explode(' ', getenv('REDIS_URLS'));

$same = function ($found, $expected) {
    if ($found !== $expected) {
        throw new LogicException('found ' . json_encode($found) . ', expected ' . json_encode($expected));
    }
};
$containerOf = fn ($service) => new class ($service) implements ContainerInterface {
    public function __construct(private object $service)
    {
    }

    public function get(string $id): object
    {
        return $this->service;
    }

    public function has(string $id): bool
    {
        return true;
    }
};
$transport = fn ($node) => (new RedisTransportFactory())
    ->createTransport("$urls[$node]/messages/symfony/consumer$node", [], new PhpSerializer());

$handle = function (stdClass $message) use ($messages, $failing, $same) {
    file_put_contents('runs.txt', "$message->number\n", FILE_APPEND);
    if ($message->number === $messages / 3) {
        $same(posix_kill((int) getenv('LEADER_PID'), SIGKILL), true);
    } elseif ($message->number === $failing) {
        throw new RuntimeException('this one must fail');
    }
};
$work = function ($transport) use ($containerOf, $handle) {
    $events = new EventDispatcher();
    $retries = $containerOf(new MultiplierRetryStrategy());
    $events->addSubscriber(new SendFailedMessageForRetryListener($containerOf($transport), $retries));
    $events->addSubscriber(new StopWorkerOnSigtermSignalListener());
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([stdClass::class => [$handle]]))]);
    pcntl_async_signals(true);
    (new Worker(['redis' => $transport], $bus, $events))->run();
    exit(0);
};

touch('runs.txt');
$workers = array_map(fn ($node) => pcntl_fork() ?: $work($transport($node)), [0, 1]);
$senders = new SendersLocator([stdClass::class => ['redis']], $containerOf($transport(0)));
$bus = new MessageBus([new SendMessageMiddleware($senders)]);
foreach (range($failing, $messages - 1) as $number) {
    $bus->dispatch((object) ['number' => $number], $number % 5 ? [] : [new DelayStamp(300)]);
}

// Three retries are the default.
$expected = [$failing, $failing, $failing, ...range($failing, $messages - 1)];
while (count(file('runs.txt')) < count($expected) && time() < $deadline) {
    usleep(50_000);
}
foreach ($workers as $worker) {
    posix_kill($worker, SIGTERM);
    $same([pcntl_waitpid($worker, $status), $status], [$worker, 0]);
}
$runs = array_map('intval', file('runs.txt'));
sort($runs);
$same($runs, $expected);

// A rejected message is deleted, and an acknowledged one stays.
$redis = new Redis();
$redis->connect(parse_url($urls[1], PHP_URL_HOST), parse_url($urls[1], PHP_URL_PORT));
$same($redis->xLen('messages'), $messages);
$same([$redis->xPending('messages', 'symfony')[0], $redis->zCard('messages__queue')], [0, 0]);
