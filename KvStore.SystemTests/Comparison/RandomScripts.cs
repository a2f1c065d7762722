namespace KvStore.SystemTests.Comparison;

/// <summary>
/// Generates small Lua scripts: wrappers around a command, and random expressions.
/// </summary>
internal static class RandomScripts
{
    /// <summary>A script that lists every function in the Lua environment.</summary>
    public const string ListFunctions = """
        local names = {}
        for library, members in pairs(_G) do
            if type(members) == 'table' and library ~= '_G' then
                for name, member in pairs(members) do
                    if type(member) == 'function' then names[#names + 1] = library .. '.' .. name end
                end
            elseif type(members) == 'function' then
                names[#names + 1] = library
            end
        end
        table.sort(names)
        return names
        """;

    /// <summary>Scripts that run their arguments as a command.</summary>
    public static readonly string[] CommandWrappers =
    [
        "return redis.call(unpack(ARGV))",
        "return redis.pcall(unpack(ARGV))",
        "redis.setresp(3) return redis.call(unpack(ARGV))",
        "local reply = redis.pcall(unpack(ARGV)) "
            + "return {type(reply), (type(reply) == 'string' or type(reply) == 'table' and reply.err) and reply}",
    ];

    private const string DescribeTemplate = """
        local function describe(value)
            if type(value) == 'number' then return string.format('%.17g', value) end
            if type(value) == 'string' then return '"' .. value .. '"' end
            if value == cjson.null then return 'null' end
            if type(value) ~= 'table' then return type(value) == 'boolean' and tostring(value) or type(value) end
            local parts = {}
            for key, item in pairs(value) do parts[#parts + 1] = describe(key) .. '=' .. describe(item) end
            table.sort(parts)
            return '{' .. table.concat(parts, ' ') .. '}'
        end
        local results = {pcall(function() return EXPRESSION end)}
        if not results[1] then return {err = 'ERR ' .. tostring(results[2])} end
        return describe(results)
        """;

    private static readonly string[] Values =
    [
        "nil",
        "true",
        "false",
        "0",
        "1",
        "2",
        "3",
        "-1",
        "0.1",
        "3.7",
        "-3.7",
        "100",
        "255",
        "256",
        "1e15",
        "2^53",
        "-2^31",
        "2^32",
        "1/0",
        "-1/0",
        "0/0",
        "''",
        "'a'",
        "'abc'",
        "'10'",
        "'0x1F'",
        "' 5 '",
        "'1e2'",
        "'%d'",
        "'%5.2f'",
        "'%s'",
        "'%q'",
        "'%x'",
        "'%g'",
        "'%-5d|'", "'%a+'", "'(b)(.)'", "'.'", "'[a-c]*'", "'^a'", "'%1'", "'\\1\\255é'", "'a,b,c'", "'[1,2.5,null]'",
        "'{\"a\":{\"b\":[]}}'",
        "'>I2'",
        "'bB'",
        "'<i4s'",
        "'\\1\\2\\3\\4\\5'",
        "{}",
        "{1,2,3}",
        "{1,nil,3}",
        "{a=1}",
        "{3,1,2}",
        "{'b','a'}", "{1,{2,'x'}}", "{ok='fine'}", "{err='bad'}", "{double=1.5}", "{[5]=1}", "cjson.null",
        "function(a, b) return a end", "function(a, b) return a > b end",
    ];

    private static readonly string[] Operators =
        ["+", "-", "*", "/", "%", "^", "..", "==", "~=", "<", "<=", "and", "or"];

    private static readonly string[] SpecialNumbers =
        ["0", "-tonumber('0')", "1/0", "-1/0", "0/0", "2^53 + 2", "2^62", "-2^62", "2^62 + 1024", "-2^63", "2^63"];

    // The prefix keeps the comparison from reading the text as a number or a time.
    private static readonly string[] NumberUses =
    [
        "return 'n' .. redis.call('echo', n)",
        "redis.call('hset', 'n', 'f', n) return 'n' .. redis.call('hget', 'n', 'f')",
        "redis.call('sadd', 'n', n) return 'n' .. redis.call('smembers', 'n')[1]",
        "redis.call('zadd', 'n', n, n) return 'n' .. table.concat(redis.call('zrange', 'n', 0, -1, 'withscores'), ' ')",
        "redis.call('incrby', 'n', n) return 'n' .. redis.call('get', 'n')",
        "redis.call('rpush', 'n', 'a', 'b') return redis.call('lrange', 'n', n, -1)",
    ];

    /// <summary>Generates a script that passes a number of any kind to a command, and reads back the effect.</summary>
    public static string GenerateWithNumber(Random random)
    {
        var number = random.Next(6) switch
        {
            0 => random.GetItems(SpecialNumbers, 1)[0],
            1 => $"{random.Next(-100_000, 100_000) / 100.0}",
            2 => $"{random.Next(-2_000_000_000, 2_000_000_000)} * 1e{random.Next(13)}",
            3 => $"2^{random.Next(-1_074, 1_024)} - {random.Next(2)}",
            4 => $"{random.NextDouble()}e{random.Next(-10, 25)}",
            _ => $"tonumber('{BitConverter.Int64BitsToDouble(random.NextInt64(0x7FF0_0000_0000_0000))}')",
        };
        return $"local n = {number} local reply = (function() {random.GetItems(NumberUses, 1)[0]} end)() "
            + "redis.call('del', 'n') return reply";
    }

    /// <summary>Generates a script that returns a random expression, or a description of its value.</summary>
    public static string Generate(Random random, string[] functions)
    {
        // Lua 5.1 merges the constants -0 and 0 within a function, so scripts avoid -0.
        var expression = GenerateExpression(depth: 3).Replace("(-0)", "0", StringComparison.Ordinal);
        return random.Next(3) == 0
            ? $"return {expression}"
            : DescribeTemplate.Replace("EXPRESSION", expression, StringComparison.Ordinal);

        string GenerateExpression(int depth) => (depth == 0 ? 0 : random.Next(6)) switch
        {
            0 => random.GetItems(Values, 1)[0],
            1 =>
                $"({GenerateExpression(depth - 1)} {random.GetItems(Operators, 1)[0]} {GenerateExpression(depth - 1)})",
            2 => $"({random.GetItems(["-", "#", "not "], 1)[0]}{GenerateExpression(depth - 1)})",
            _ => $"{random.GetItems(functions, 1)[0]}({GenerateArguments(random.Next(4), depth - 1)})",
        };

        string GenerateArguments(int count, int depth) =>
            string.Join(", ", Enumerable.Range(0, count).Select(_ => GenerateExpression(depth)));
    }
}
