<?php
// phpredis: sessions with a lock, so that a visitor's concurrent requests lose no update.

$nodes = array_map(fn ($node) => explode(':', $node), explode(',', getenv('KVSTORE_NODES') ?: ''));

// The session handler takes one address, so without the primary endpoint, ask the sentinels for the leader's.
function leader(array $nodes): string
{
    if ($url = getenv('KVSTORE_URL')) {
        return str_replace('redis://', 'tcp://', $url);
    }
    foreach ($nodes as [$host, $port]) {
        try {
            $sentinel = new RedisSentinel($host, (int) $port, 1);
            if ($address = $sentinel->getMasterAddrByName('mymaster')) {
                return "tcp://$address[0]:$address[1]";
            }
        } catch (RedisException) {
            // Try the next sentinel.
        }
    }
    usleep(100_000);
    return leader($nodes);
}

// One request: counts a visit.
if (($argv[1] ?? '') === 'visit') {
    ini_set('session.save_handler', 'redis');
    ini_set('session.save_path', leader($nodes));
    ini_set('redis.session.locking_enabled', '1');
    ini_set('redis.session.lock_expire', '30'); // Without this, a failed request leaves the session locked forever.
    ini_set('redis.session.lock_wait_time', '20000');
    ini_set('redis.session.lock_retries', '-1');
    ini_set('session.use_cookies', '0');
    session_id('visitor');
    session_start() || exit(1);
    $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
    usleep(20_000);
    echo $_SESSION['visits'], "\n";
    exit(session_write_close() ? 0 : 1);
}

// Runs several requests concurrently.
function visit(int $times): array
{
    $requests = [];
    for ($i = 0; $i < $times; $i++) {
        $requests[] = popen(PHP_BINARY . ' ' . escapeshellarg(__FILE__) . ' visit', 'r');
    }
    $seen = array_map('stream_get_contents', $requests);
    array_map('pclose', $requests);
    sort($seen, SORT_NUMERIC);
    return array_map('intval', $seen);
}

$before = visit(5);
echo implode(' ', $before), "\nready\n";
stream_get_contents(STDIN);
$after = visit(5);
echo implode(' ', $after), "\n";
exit([...$before, ...$after] === range(1, 10) ? 0 : 1);
