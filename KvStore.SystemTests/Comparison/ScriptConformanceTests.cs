using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Runs every <see cref="ScriptConformance"/> of KvStore.Tests on a real Redis.</summary>
public sealed class ScriptConformanceTests
{
    [Fact]
    public void No_test_class_is_left_out() => Assert.Equivalent(
        typeof(ScriptConformance).Assembly.GetTypes().Where(IsConformance).Select(type => type.Name),
        typeof(ScriptConformanceTests).GetNestedTypes().Where(IsConformance).Select(type => type.BaseType!.Name),
        strict: true);

    private static bool IsConformance(Type type) => type.IsSubclassOf(typeof(ScriptConformance));

    public sealed class Scripts(Server redis) : ScriptTests, IClassFixture<Server>
    {
        protected override byte[] Execute(params byte[][] request) => redis.Execute(this, request);
    }

    public sealed class Functions(Server redis) : FunctionTests, IClassFixture<Server>
    {
        protected override byte[] Execute(params byte[][] request) => redis.Execute(this, request);
    }

    public sealed class Language(Server redis) : LuaLanguageTests, IClassFixture<Server>
    {
        protected override byte[] Execute(params byte[][] request) => redis.Execute(this, request);
    }

    public sealed class Tables(Server redis) : LuaTableTests, IClassFixture<Server>
    {
        protected override byte[] Execute(params byte[][] request) => redis.Execute(this, request);
    }

    public sealed class Limits(Server redis) : LuaLimitTests, IClassFixture<Server>
    {
        protected override byte[] Execute(params byte[][] request) => redis.Execute(this, request);
    }

    /// <summary>A Redis server that is emptied for each test.</summary>
    public sealed class Server : IAsyncLifetime
    {
        private RedisServer _server = null!;
        private object? _currentTest;

        public async ValueTask InitializeAsync() => _server = await RedisServer.StartAsync(Prerequisites.RedisServer);

        public async ValueTask DisposeAsync() => await _server.DisposeAsync();

        public byte[] Execute(object test, byte[][] request)
        {
            using var client = new BlockingClient(_server.Port);
            if (_currentTest != test)
            {
                _currentTest = test;
                client.Execute("FLUSHALL");
                client.Execute("FUNCTION", "FLUSH");
                client.Execute("SCRIPT", "FLUSH"); // This also resets the settings of cjson.
            }

            return Encoding.Latin1.GetBytes(Encode(client.Execute(request)));
        }

        private static string Encode(ServerReply reply) => reply switch
        {
            { Text: null } => $"{reply.Kind}-1\r\n",
            { Kind: '$' } => $"${reply.Text.Length}\r\n{reply.Text}\r\n",
            { Kind: '*' } => $"*{reply.Items.Count}\r\n{string.Concat(reply.Items.Select(Encode))}",
            _ => $"{reply.Kind}{reply.Text}\r\n",
        };
    }
}
