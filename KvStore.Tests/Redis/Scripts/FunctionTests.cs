namespace KvStore.Tests.Redis;

/// <summary>
/// <c>FUNCTION</c> and <c>FCALL</c> reply as Redis does. In the <see cref="ReplyTable"/>, ⏎ stands for a line feed.
/// </summary>
public class FunctionTests : ScriptConformance
{
    private const string Shop =
        "#!lua name=shop⏎redis.register_function('price', function(keys, args) return {#keys, args[1]} end) "
            + "redis.register_function{function_name='peek', "
            + "callback=function(keys) return redis.call('GET', keys[1]) end, "
            + "description='Reads a key', flags={'no-writes'}}";

    private const string Replies = $$"""
        FUNCTION LOAD "{{Shop}}" → $4 shop
        FUNCTION LOAD "{{Shop}}" → -ERR Library 'shop' already exists
        FUNCTION LOAD REPLACE "{{Shop}}" → $4 shop
        FUNCTION LOAD AGAIN "{{Shop}}" → -ERR Unknown option given: AGAIN
        SET a 5 → +OK
        FCALL price 2 a b 7 → *2 :2 $1 7
        FCALL PRICE 0 → *1 :0
        FCALL_RO peek 1 a → $1 5
        FCALL_RO price 0 → -ERR Can not execute a script with write flag using *_ro command.
        FCALL none 0 → -ERR Function not found
        FCALL peek 2 a → -ERR Number of keys can't be greater than number of args
        FCALL peek -1 → -ERR Number of keys can't be negative
        FCALL peek x → -ERR Bad number of keys provided
        FUNCTION STATS → *4 $14 running_script $-1 $7 engines
            *2 $3 LUA *4 $15 libraries_count :1 $15 functions_count :2
        FUNCTION LOAD "return 1" → -ERR Missing library metadata
        FUNCTION LOAD "#!js name=x⏎" → -ERR Engine 'js' not found
        FUNCTION LOAD "#!lua name=x engine=1⏎" → -ERR Invalid metadata value given: engine=1
        FUNCTION LOAD "#!lua name=x⏎return 1" → -ERR No functions registered
        FUNCTION LOAD "#!lua name=x⏎redis.register_function('price', function() end)"
            → -ERR Function price already exists
        FUNCTION LIST LIBRARYNAME x* → *0
        FUNCTION LIST ALL → -ERR Unknown argument ALL
        FUNCTION DELETE x → -ERR Library not found
        FUNCTION DELETE shop → +OK
        FCALL price 0 → -ERR Function not found
        FUNCTION LOAD "#!lua name=x⏎redis.register_function('one', function() return 1 end)" → $1 x
        FUNCTION LIST WITHCODE → *1 *8 $12 library_name $1 x $6 engine $3 LUA $9 functions
            *1 *6 $4 name $3 one $11 description $-1 $5 flags *0
            $12 library_code $68 #!lua name=x⏎redis.register_function('one', function() return 1 end)
        FLUSHALL → +OK
        FCALL one 0 → :1
        FUNCTION FLUSH NOW → -ERR FUNCTION FLUSH only supports SYNC|ASYNC option
        FUNCTION FLUSH → +OK
        FUNCTION LIST → *0
        FUNCTION KILL → -NOTBUSY No scripts in execution right now.
        FUNCTION RESTORE x → -ERR DUMP payload version or checksum are wrong
        """;

    private static IEnumerable<(string Command, string Reply)> Table =>
        ReplyTable.Parse(Replies).Select(row => (row.Command.Replace('⏎', '\n'), row.Reply.Replace('⏎', '\n')));

    [Fact]
    public void Replies_match_Redis()
    {
        foreach (var (command, reply) in Table)
        {
            Assert.Equal(
                $"{command} → {reply.ReplaceLineEndings(" ")}",
                $"{command} → {Run(RedisClient.SplitArguments(command))}");
        }
    }

    [Theory]
    [InlineData("redis.register_function('f', nil)", "second argument to redis.register_function must be a function")]
    [InlineData("redis.register_function(nil, function() end)", "first argument to redis.register_function must be")]
    [InlineData("redis.register_function('f')", "single argument")]
    [InlineData("redis.register_function('a b', function() end)", "Library names can only")]
    [InlineData("redis.register_function{callback=function() end}", "function name")]
    [InlineData("redis.register_function{function_name='f', callback=function() end, flags={'x'}}", "unknown flag")]
    [InlineData("redis.register_function{function_name='f', callback=function() end, x=1}", "unknown argument")]
    [InlineData("for i = 1, 2 do redis.register_function('f', function() end) end", "already exists in the library")]
    [InlineData("x = 1", "readonly")]
    public void An_invalid_library_is_rejected_and_changes_nothing(string code, string expectedError)
    {
        var reply = Run("FUNCTION", "LOAD", $"#!lua name=x\n{code}");

        Assert.StartsWith("-ERR ", reply, StringComparison.Ordinal);
        Assert.Contains(expectedError, reply, StringComparison.Ordinal);
        Assert.Equal("*0", Run("FUNCTION", "LIST"));
    }

    [Fact]
    public void FUNCTION_RESTORE_is_atomic()
    {
        Run("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('one', function() return 1 end)");
        Run("FUNCTION", "LOAD", "#!lua name=b\nredis.register_function('two', function() return 2 end)");
        var dump = Dump();
        Run("FUNCTION", "DELETE", "a");

        Assert.Matches("^-ERR Library '?b'? already exists", Restore("APPEND"));
        Assert.Equal("-ERR Function not found", Run("FCALL", "one", "0"));
        Assert.Equal("+OK", Restore("REPLACE"));
        Assert.Equal(":1", Run("FCALL", "one", "0"));
        Run("FUNCTION", "LOAD", "#!lua name=c\nredis.register_function('three', function() return 3 end)");
        Assert.Equal("+OK", Restore("FLUSH"));
        Assert.Equal(":2", Run("FCALL", "two", "0"));
        Assert.Equal("-ERR Function not found", Run("FCALL", "three", "0"));

        string Restore(string policy) => RunBinary("FUNCTION", "RESTORE", dump, policy);
    }

    [Fact]
    public void An_empty_dump_is_accepted_by_FUNCTION_RESTORE_but_not_by_RESTORE()
    {
        var dump = Dump();

        Assert.Equal("+OK", RunBinary("FUNCTION", "RESTORE", dump));
        Assert.StartsWith("-ERR ", RunBinary("RESTORE", "a", "0", dump), StringComparison.Ordinal);
    }

    private string Dump()
    {
        var reply = Encoding.Latin1.GetString(Execute("FUNCTION"u8.ToArray(), "DUMP"u8.ToArray()));
        return reply[(reply.IndexOf('\n', StringComparison.Ordinal) + 1)..^2];
    }

    // Each character is one byte.
    private string RunBinary(params string[] request) =>
        Encoding.Latin1.GetString(Execute(Array.ConvertAll(request, Encoding.Latin1.GetBytes))).TrimEnd();
}
