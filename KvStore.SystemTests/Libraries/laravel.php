<?php
// Laravel: its cache with locks and tags, and its queue with a worker.

use Illuminate\Cache\CacheManager;
use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\Capsule\Manager as QueueCapsule;
use Illuminate\Queue\Worker;
use Illuminate\Queue\WorkerOptions;
use Illuminate\Redis\RedisManager;

foreach (['Cache', 'Events', 'Queue', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

// The settings that an application keeps in config/cache.php, config/database.php and config/queue.php.
$app = new Container();
$app->instance('config', new ArrayObject([
    'cache.default' => 'redis',
    'cache.prefix' => 'laravel',
    'cache.stores.redis' => ['driver' => 'redis', 'connection' => 'default'],
]));
if ($url = getenv('KVSTORE_URL')) {
    $app->instance('redis', new RedisManager($app, 'phpredis', ['default' => ['url' => $url]]));
} else {
    $app->instance('redis', new RedisManager($app, 'predis', ['default' => [
        ...array_map(fn ($node) => "tcp://$node", explode(',', getenv('KVSTORE_NODES'))),
        'options' => ['replication' => 'sentinel', 'service' => 'mymaster'],
    ]]));
    // Without this, a worker drops one sentinel per failover until none is left.
    $app['redis']->connection()->client()->getConnection()->setUpdateSentinels(true);
}
$queues = new QueueCapsule($app);
$queues->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'sums', 'retry_after' => 5, 'block_for' => 1]);
$queue = $queues->getConnection();
$cache = (new CacheManager($app))->store();

// A job.
class Add
{
    public function fire($job, array $data): void
    {
        $GLOBALS['cache']->put("sum {$data['id']}", $data['x'] + $data['y'], 600);
        $job->delete();
    }
}

// The equivalent of `artisan queue:work --tries=9`.
if (($argv[1] ?? '') === 'work') {
    $handler = new class implements ExceptionHandler {
        public function report(Throwable $e) { echo 'worker: ', $e->getMessage(), "\n"; }
        public function shouldReport(Throwable $e) { return true; }
        public function render($request, Throwable $e) { throw $e; }
        public function renderForConsole($output, Throwable $e) { throw $e; }
    };
    $worker = new Worker($queues->getQueueManager(), new Dispatcher($app), $handler, fn () => false);
    exit($worker->daemon('default', 'sums', new WorkerOptions(sleep: 0, maxTries: 9)));
}

function check(bool $condition, string $what): void
{
    $condition || throw new LogicException("Assertion failed: $what");
}

// Polls until a condition is true, and retries errors as applications do during a failover.
function eventually(string $what, callable $isSo): void
{
    for ($deadline = time() + 60; ; usleep(50_000)) {
        try {
            if ($isSo()) {
                return;
            }
        } catch (Predis\PredisException | RedisException $e) {
            echo $e->getMessage(), "\n";
        }
        check(time() < $deadline, $what);
    }
}

function finish(int $delay = 0): void
{
    global $cache, $queue;
    $sum = ['id' => uniqid(), 'x' => 2, 'y' => 3];
    eventually('a job is taken', fn () => $queue->later($delay, 'Add', $sum));
    eventually('a job is done', fn () => $cache->get("sum $sum[id]") == 5);
}

$worker = proc_open([PHP_BINARY, __FILE__, 'work'], [['file', '/dev/null', 'r']], $pipes);
try {
    $queue->push('Add', ['id' => 'first', 'x' => 1, 'y' => 1]);
    eventually('a first job is done', fn () => $cache->get('sum first') == 2);
    finish(delay: 1);
    $door = $cache->lock('door', 600);
    check($door->get(), 'a lock is free');
    $cache->tags('cities')->put('city', 'Orhei', 600);

    echo "ready\n";
    stream_get_contents(STDIN);

    finish();
    finish(delay: 1);
    check(!$cache->lock('door', 600)->get(), 'the lock is still taken');
    check($door->release() && $cache->lock('door', 600)->get(fn () => true), 'the lock is given back');
    check($cache->tags('cities')->get('city') === 'Orhei', 'a value with a tag is there');
    $cache->tags('cities')->flush();
    check($cache->tags('cities')->get('city') === null, 'a value with a tag is deleted');
} finally {
    proc_terminate($worker);
    proc_close($worker);
}
