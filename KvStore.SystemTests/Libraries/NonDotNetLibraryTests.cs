namespace KvStore.SystemTests.Libraries;

/// <summary>Runs popular Redis libraries for Python, PHP, Ruby and Node.js with Sentinel across a failover.</summary>
[Collection(AppHostFixture.Name)]
public sealed class NonDotNetLibraryTests(AppHostFixture fixture, SharedFailover failover, ITestOutputHelper output)
    : AppHostTest(fixture, output), IClassFixture<SharedFailover>
{
    internal static readonly string[] Files =
    [
        "redis_lock.py", "django_cache.py", "celery_tasks.py", "rq_jobs.py",
        "sessions.php", "laravel.php",
        "sidekiq_jobs.rb",
        "bullmq.js", "rate_limits.js", "client_cache.js", "socket_io.js",
    ];

    private static readonly Dictionary<string, LibraryScenario> Scenarios = ExternalScript.CreateScenarios(Files);

    public static TheoryData<string> Programs => [.. Files];

    [Theory]
    [MemberData(nameof(Programs))]
    public Task A_program_keeps_working_when_the_leader_is_killed(string program) =>
        failover.VerifyAsync(program, new RedisTarget(Cluster, IsPrimaryEndpoint: false), Scenarios);
}
