namespace KvStore.Tests.Redis;

/// <summary>
/// Tests how databases interact with pipelines, transactions, blocked clients and tracking. KvStore.SystemTests runs
/// the same scenarios against a real Redis.
/// </summary>
public abstract class DatabaseScenarios : IAsyncLifetime
{
    private RedisClient _client = null!;
    private RedisClient _other = null!;

    public async ValueTask InitializeAsync()
    {
        var port = await StartServerAsync();
        _client = await RedisClient.ConnectAsync(port);
        _other = await RedisClient.ConnectAsync(port);
        await _client.ExecuteAsync("FLUSHALL");
    }

    public virtual ValueTask DisposeAsync()
    {
        _client.Dispose();
        _other.Dispose();
        GC.SuppressFinalize(this);
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Each_pipelined_command_uses_the_database_selected_before_it()
    {
        var replies = await PipelineAsync(
            _client, "SET k 0", "SELECT 1", "SET k 1", "GET k", "SELECT 0", "GET k", "SELECT 1", "RESET", "GET k");

        Assert.Equal("+OK +OK +OK $1 1 +OK $1 0 +OK +RESET $1 0", replies);
    }

    [Theory]
    [InlineData("PING", "*2 +OK +OK $3 one")]
    [InlineData("SET k changed", "*-1 $7 changed")]
    public async Task SELECT_in_a_transaction_lasts_only_if_the_transaction_executes(string interference, string ending)
    {
        await _client.ExecuteAsync("WATCH k");
        await _other.ExecuteAsync(interference);

        var replies = await PipelineAsync(_client, "MULTI", "SELECT 1", "SET k one", "EXEC", "GET k");

        Assert.Equal($"+OK +QUEUED +QUEUED {ending}", replies);
    }

    [Theory]
    [InlineData("*-1", "SET missing 1")]
    [InlineData("*1 +OK", "SELECT 2", "SET missing 1")]
    [InlineData("*-1", "SELECT 1", "SET missing 1", "SWAPDB 0 1")]
    [InlineData("*-1", "SET missing 1", "SWAPDB 0 1")]
    [InlineData("*-1", "SELECT 1", "SET other 1", "SELECT 0", "SET missing 1", "FLUSHDB")]
    [InlineData("*1 +OK", "SWAPDB 0 1")]
    [InlineData("*1 +OK", "FLUSHDB")]
    public async Task A_watch_stays_with_its_database(string reply, params string[] interference)
    {
        await PipelineAsync(_client, "SET unwatched 1", "WATCH missing", "SELECT 2");

        await PipelineAsync(_other, interference);

        Assert.Equal($"+OK +QUEUED {reply}", await PipelineAsync(_client, "MULTI", "SET k v", "EXEC"));
    }

    [Theory]
    [InlineData("SWAPDB 0 1")]
    [InlineData("SWAPDB 0 2")]
    [InlineData("DEL k")]
    [InlineData("FLUSHDB")]
    [InlineData("FLUSHALL")]
    public async Task A_key_that_is_swapped_in_and_removed_again_aborts_a_watch(string removal)
    {
        await PipelineAsync(_other, "SELECT 1", "SET k 1", "SELECT 0");
        await _client.ExecuteAsync("WATCH k");

        await PipelineAsync(_other, "SWAPDB 0 1", removal);

        Assert.Equal("+OK +QUEUED *-1", await PipelineAsync(_client, "MULTI", "SET k v", "EXEC"));
    }

    [Fact]
    public async Task A_swap_aborts_a_watch_even_if_one_transaction_wrote_the_key_in_both_databases()
    {
        await PipelineAsync(_other, "MULTI", "SET k 0", "SELECT 1", "SET k 1", "EXEC");
        await _client.ExecuteAsync("WATCH k");

        await _other.ExecuteAsync("SWAPDB 0 1");

        Assert.Equal("+OK +QUEUED *-1", await PipelineAsync(_client, "MULTI", "SET k v", "EXEC"));
    }

    [Theory]
    [InlineData("SWAPDB 0 1")]
    [InlineData("MOVE q 1")]
    public async Task A_blocked_client_is_served_only_once_its_own_database_has_the_key(string command)
    {
        await _client.ExecuteAsync("SELECT 1");
        await BlockAsync("BLPOP q 0");

        Assert.Equal(":1 :1", await PipelineAsync(_other, "RPUSH q job", "LLEN q"));
        await _other.ExecuteAsync(command);

        Assert.Equal("*2 $1 q $3 job", await _client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_client_that_stays_blocked_across_a_swap_waits_for_its_database()
    {
        await BlockAsync("BLPOP q 0");

        await PipelineAsync(_other, "SWAPDB 0 1", "SELECT 1", "RPUSH q wrong", "SELECT 0", "RPUSH q right");

        Assert.Equal("*2 $1 q $5 right", await _client.ReadReplyAsync());
    }

    [Theory]
    [InlineData("SWAPDB 0 1")]
    [InlineData("FLUSHDB")]
    public async Task Removing_its_stream_fails_a_blocked_consumer(string command)
    {
        await PipelineAsync(_other, "SELECT 2", "SET k v", "SELECT 0", "XGROUP CREATE s g $ MKSTREAM");
        await BlockAsync("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");

        await _other.ExecuteAsync(command);

        Assert.StartsWith("-NOGROUP", await _client.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("SET k new", ">2 $10 invalidate *1 $1 k")]
    [InlineData("FLUSHDB", ">2 $10 invalidate _")]
    public async Task A_change_to_another_database_than_0_invalidates_client_caches(string command, string push)
    {
        await PipelineAsync(_other, "SET k 0", "SELECT 1", "SET k 1");
        await PipelineAsync(_client, "HELLO 3", "SELECT 1", "CLIENT TRACKING ON", "GET k");

        await _other.ExecuteAsync(command);

        Assert.Equal(push, await _client.ReadReplyAsync());
    }

    /// <summary>Returns the port of the server under test, which the scenarios flush.</summary>
    protected abstract Task<int> StartServerAsync();

    /// <summary>Sends the commands in one packet, and returns all replies.</summary>
    private protected static async Task<string> PipelineAsync(RedisClient client, params string[] commands)
    {
        await client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());
        var replies = new List<string?>();
        foreach (var _ in commands)
        {
            replies.Add(await client.ReadReplyAsync());
        }

        return string.Join(' ', replies);
    }

    private async Task BlockAsync(string command)
    {
        await _client.SendAsync(RedisClient.Encode(command));
        await Eventually.IsTrueAsync(
            "the client is blocked",
            async () => (await _other.ExecuteAsync("INFO clients"))
                .Contains("blocked_clients:1\r", StringComparison.Ordinal));
    }
}
