using KvStore.SystemTests.Comparison;

namespace KvStore.SystemTests.Lua;

/// <summary>
/// Generated Lua programs get the same reply from a node's process as from Redis, including the texts of their errors.
/// </summary>
/// <remarks>
/// <c>KVSTORE_LUA_MINUTES</c> sets the duration, and <c>KVSTORE_LUA_SEED</c> the first seed, which is otherwise new.
/// </remarks>
public sealed class LuaProgramTests(ITestOutputHelper output)
{
    private const int ProgramsPerFlush = 1_000;
    private const string CompileOnly = "return {select(2, loadstring(ARGV[1]))}";

    [Fact]
    public async Task Generated_programs_get_the_same_replies_as_from_Redis()
    {
        var duration = TimeSpan.FromMinutes(ReadSetting("KVSTORE_LUA_MINUTES") ?? 1);
        var firstSeed = ReadSetting("KVSTORE_LUA_SEED") ?? Random.Shared.Next(1 << 30);
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        await using var cluster = new ProcessCluster(output) { Size = 1, WriteQuorum = 0 };
        await cluster.StartAsync();
        using var redis = new BlockingClient(server.Port);
        using var node = new BlockingClient(cluster.Leader.RedisPort);

        var watch = Stopwatch.StartNew();
        var seed = firstSeed;
        var comparedCount = 0;
        try
        {
            for (; comparedCount == 0 || watch.Elapsed < duration; seed++)
            {
                comparedCount += Compare(redis, node, seed) ? 1 : 0;
            }
        }
        finally
        {
            output.WriteLine($"{comparedCount} programs agreed, from KVSTORE_LUA_SEED={firstSeed} up to {seed}.");
        }

        Assert.InRange(comparedCount, (seed - firstSeed) * 0.99, seed - firstSeed);
    }

    private static int? ReadSetting(string name) =>
        Environment.GetEnvironmentVariable(name) is { } text ? int.Parse(text, CultureInfo.InvariantCulture) : null;

    // Returns false if the program nests metamethods more deeply than Redis allows, which says nothing.
    private static bool Compare(BlockingClient redis, BlockingClient node, int seed)
    {
        if (seed % ProgramsPerFlush == 0)
        {
            redis.Execute("SCRIPT", "FLUSH");
        }

        var programs = new LuaPrograms(new Random(seed));
        var program = programs.Generate();
        var expected = Run(redis, program, seed);
        var actual = Run(node, program, seed);

        if (expected != actual && !expected.Contains("C stack overflow", StringComparison.Ordinal))
        {
            Assert.Fail($"KVSTORE_LUA_SEED={seed}\n{program}\nRedis:   {expected}\nKvStore: {actual}");
        }

        Assert.DoesNotContain("Error compiling", expected, StringComparison.Ordinal);

        // KvStore accepts a little more syntax than Redis, and words its errors differently.
        var damaged = programs.Damage(program);
        var isValid = redis.Execute("EVAL_RO", CompileOnly, "0", damaged).Items.Count == 0;
        var reply = node.Execute("EVAL_RO", CompileOnly, "0", damaged);
        var isSyntaxError = reply.Items is [{ Text: { } error }]
            && !error.Contains("invalid code", StringComparison.Ordinal);
        if (reply.Kind != '*' || (reply.Items.Count > 0 && (isValid || !isSyntaxError)))
        {
            Assert.Fail($"KVSTORE_LUA_SEED={seed}\n{damaged}\nKvStore: {reply}");
        }

        return expected == actual;
    }

    // A program is usually a script, and sometimes loaded source or the body of a function.
    private static string Run(BlockingClient client, string program, int seed)
    {
        switch (seed % 10)
        {
            case 0:
                var library = $"#!lua name=test\nredis.register_function('run', function() {program} end)";
                var loaded = client.Execute("FUNCTION", "LOAD", "REPLACE", library);
                return $"{loaded} {client.Execute("FCALL", "run", "0")}";
            case 1:
                return client.Execute("EVAL_RO", "return loadstring(ARGV[1], '=loaded')()", "0", program).ToString();
            default:
                return client.Execute("EVAL_RO", program, "0").ToString();
        }
    }
}
