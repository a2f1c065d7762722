namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Libraries maintain large queues and caches through the primary endpoint. Each case is a function in a script in
/// <c>Backlogs</c>, which starts with an empty database and checks its own outcome. All of them pass on Redis too.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class BacklogTests(BacklogCluster cluster, ITestOutputHelper output) : IClassFixture<BacklogCluster>
{
    private static readonly TimeSpan ScriptTimeout = TimeSpan.FromMinutes(5);

    [Theory]
    [InlineData("bullmq.js", "removeOnComplete")]
    [InlineData("bullmq.js", "clean")]
    [InlineData("bullmq.js", "drain")]
    [InlineData("bullmq.js", "getWaiting")]
    [InlineData("bullmq.js", "flow")]
    [InlineData("bull.js", "clean")]
    [InlineData("laravel.php", "migrateDelayedJobs")]
    [InlineData("rq_jobs.py", "enqueue_many")]
    [InlineData("rq_jobs.py", "empty")]
    [InlineData("django_cache.py", "set_many_and_clear")]
    [InlineData("sidekiq_jobs.rb", "push_bulk")]
    public Task A_library_handles_a_large_backlog(string script, string function) => RunAsync(script, function);

    [Theory]
    [InlineData("concatenate_in_script")]
    [InlineData("decode_json_in_script")]
    [InlineData("keep_loaded_scripts")]
    [InlineData("name_many_keys")]
    [InlineData("send_before_reading")]
    [InlineData("close_while_blocked")]
    [InlineData("scan")]
    [InlineData("hscan")]
    [InlineData("sscan")]
    [InlineData("zscan")]
    public Task Heavy_use_of_plain_commands_works_as_on_Redis(string function) => RunAsync("commands.py", function);

    [Fact]
    public async Task BullMQ_works_off_a_queue_that_has_reached_the_quota()
    {
        await using var full = new ProcessCluster(output) { Size = 3, Settings = { ["QUOTA_MB"] = "32" } };
        await full.StartAsync();

        output.WriteLine(await ExternalScript.RunToEndAsync(
            "Backlogs/bullmq.js", ["aboveQuota"], $"redis://{full.Leader.RedisAddress}", ScriptTimeout));
    }

    private async Task RunAsync(string script, string function)
    {
        try
        {
            Assert.Equal("+OK", await cluster.Proxy.ExecuteAsync("FLUSHALL", Eventually.Deadline));
            output.WriteLine(await ExternalScript.RunToEndAsync(
                $"Backlogs/{script}", [function], $"redis://{cluster.Proxy.RedisAddress}", ScriptTimeout));

            // The followers have to apply the same writes within the same memory.
            await cluster.Nodes.WaitUntilHealthyAsync();
            Assert.Empty(cluster.Nodes.Log.Find(nameof(Exception)));
        }
        finally
        {
            cluster.Nodes.Log.MoveTo(output);
        }
    }
}
