<?php
// Laravel's queue with thousands of jobs. The argument names the case to run.

use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;
use Illuminate\Support\Carbon;

foreach (['Queue', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

function checkEqual(mixed $expected, mixed $actual, string $what): void
{
    $expected === $actual || throw new LogicException("Expected $what to be $expected, but got $actual.");
}

// A worker's pop() first moves all due jobs in one script. If that fails, phpredis returns false and raises nothing.
function migrateDelayedJobs(RedisQueue $queue): void
{
    $count = 20_000;
    $redis = $queue->getConnection();
    $redis->pipeline(function () use ($queue, $count) {
        foreach (range(1, $count) as $number) {
            $queue->later(3_600, 'SendMail', ['number' => $number]);
        }
    });
    checkEqual(null, $queue->pop(), 'the next job before any is due');
    checkEqual($count, $redis->zcard('queues:mail:delayed'), 'the number of delayed jobs');

    Carbon::setTestNow(Carbon::now()->addHours(2));
    $job = $queue->pop();

    checkEqual('SendMail', $job?->getName(), 'the next job');
    checkEqual(0, $redis->zcard('queues:mail:delayed'), 'the number of delayed jobs');
    checkEqual(1, $redis->zcard('queues:mail:reserved'), 'the number of reserved jobs');
    checkEqual($count - 1, $redis->llen('queues:mail'), 'the number of ready jobs');
    checkEqual($count - 1, $redis->llen('queues:mail:notify'), 'the number of notifications for workers');
}

$app = new Container();
$queue = new RedisQueue(new RedisManager($app, 'phpredis', ['default' => ['url' => getenv('KVSTORE_URL')]]), 'mail');
$queue->setContainer($app);
$argv[1]($queue);
