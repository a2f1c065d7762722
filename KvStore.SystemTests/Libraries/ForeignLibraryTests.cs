using System.Reflection;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// What applications in Python, PHP, Ruby and Node.js have a Redis for, by the libraries that they do it with.
/// </summary>
[Collection(IntegrationTests.Name)]
public sealed class ForeignLibraryTests(ClusterFixture fixture, SharedFailover failover, ITestOutputHelper output)
    : ClusterTest(fixture, output), IClassFixture<SharedFailover>
{
    [Theory]
    [Program("redis_lock.py", "/usr/lib/python3/dist-packages/redis")]
    [Program("django_cache.py", "/usr/lib/python3/dist-packages/django_redis")]
    [Program("celery_tasks.py", "/usr/lib/python3/dist-packages/celery")]
    [Program("rq_jobs.py", "/usr/lib/python3/dist-packages/rq")]
    [Program("sessions.php", "/usr/share/doc/php-redis")]
    [Program("laravel.php", "/usr/share/php/Illuminate/Queue")]
    [Program("sidekiq_jobs.rb", "/usr/share/doc/ruby-sidekiq")]
    [Program("bullmq.js", "bullmq")]
    [Program("rate_limits.js", "rate-limit-redis")]
    [Program("client_cache.js", "redis")]
    [Program("socket_io.js", "@socket.io/redis-adapter")]
    public Task A_program_does_its_work_and_goes_on_when_the_leader_is_killed(string program) => failover.VerifyAsync(
        program, Cluster, MethodBase.GetCurrentMethod()!.GetCustomAttributes<ProgramAttribute>()
            .Where(other => other.Skip is null)
            .ToDictionary(other => other.File, other => (LibraryScenario)other.BeginAsync));
}
