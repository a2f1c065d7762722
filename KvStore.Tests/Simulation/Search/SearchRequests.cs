using System.Buffers.Binary;

namespace KvStore.Tests.Simulation;

/// <summary>Makes up Redis requests on indexes and their documents. Each character stands for one byte.</summary>
/// <param name="databases">The two databases that the requests use.</param>
internal sealed class SearchRequests(Random random, int[] databases)
{
    /// <summary>A value of the field <c>n</c> that keeps its document out of every index.</summary>
    public const string NotANumber = "many";

    private const string Alias = "alias";
    private const int KeysPerPrefix = 5;

    private static readonly string[] OptionalFields = ["color", "body", "v", "m"];
    private static readonly string[] Fields = ["n", .. OptionalFields, "other"];

    /// <summary>The latest result of <c>DUMP</c>; null before the first.</summary>
    public string? Payload { get; set; }

    /// <summary>Returns the bytes of the vector (x, 0).</summary>
    public static string EncodeVector(int x)
    {
        var bytes = new byte[2 * sizeof(float)];
        BinaryPrimitives.WriteSingleLittleEndian(bytes, x);
        return KeyName.ToText(bytes);
    }

    public int PickDatabase() => databases[random.OneIn(4) ? 1 : 0];

    /// <summary>Returns the name of an index, or the alias.</summary>
    public string PickSearchedIndex() => random.OneIn(10) ? Alias : PickIndex();

    /// <summary>Returns a request that may write. Many get an error, such as one for a missing index.</summary>
    public string[] PickWrite() => random.Next(100) switch
    {
        < 30 => PickHashWrite(PickKey()),
        < 55 => PickJsonWrite(PickKey()),
        < 82 => PickKeyWrite(PickKey()),
        < 98 => PickIndexWrite(PickIndex()),
        _ => random.Next(8) switch
        {
            0 => ["FLUSHALL"],
            1 or 2 => ["FLUSHDB"],
            3 or 4 => ["SELECT", $"{PickDatabase()}"],
            _ => ["SWAPDB", $"{databases[0]}", $"{databases[1]}"],
        },
    };

    private string PickIndex() => random.Pick("hashes", "hashes", "objects", "objects", "wide");

    private string PickKey() => $"{random.Pick("a:", "a:", "b:", "c:")}{random.Next(KeysPerPrefix)}";

    // All are short, so that they expire within a run.
    private string PickTtlMs() => random.Pick("1", "50", "400", "2000", "8000");

    private string[] PickFields() => [.. Fields.Where(_ => random.OneIn(2)).DefaultIfEmpty("n")];

    private string PickValue(string field, bool isJson) => field switch
    {
        "n" when random.OneIn(10) => isJson ? $"\"{NotANumber}\"" : NotANumber,
        "color" when isJson => random.Pick("\"red\"", "\"blue\"", "[\"red\",\"blue\"]", "[]"),
        "color" => random.Pick("red", "blue", "red,blue", "green"),
        "body" when isJson => $"\"{PickValue(field, isJson: false)}\"",
        "body" => $"{random.Pick("plum", "fig", "pear")} {random.Pick("plum", "the", "cherries")}",
        "v" => isJson ? $"[{random.Next(10)},0]" : EncodeVector(random.Next(10)),
        _ => $"{random.Next(10)}",
    };

    private string[] PickHashWrite(string key) => random.Next(8) switch
    {
        0 => ["HDEL", key, .. PickFields()],
        1 or 2 => ["HPEXPIRE", key, PickTtlMs(), "FIELDS", "2", random.Pick(Fields), random.Pick(Fields)],
        3 when random.OneIn(2) => ["HPERSIST", key, "FIELDS", "1", random.Pick(Fields)],
        3 => ["HINCRBY", key, "m", "1"],
        _ => ["HSET", key, .. PickFields().SelectMany(field => new[] { field, PickValue(field, isJson: false) })],
    };

    private string[] PickJsonWrite(string key)
    {
        var field = random.Pick(Fields);
        var members = PickFields().Select(name => $"\"{name}\":{PickValue(name, isJson: true)}");
        return random.Next(6) switch
        {
            0 => ["JSON.DEL", key, $"$.{field}"],
            1 => ["JSON.NUMINCRBY", key, "$.m", "1"],
            2 or 3 => ["JSON.SET", key, $"$.{field}", PickValue(field, isJson: true)],
            _ => ["JSON.SET", key, "$", $"{{{string.Join(',', members)}}}"],
        };
    }

    private string[] PickKeyWrite(string key) => random.Next(10) switch
    {
        0 => [random.Pick("DEL", "UNLINK"), key],
        1 or 2 => ["PEXPIRE", key, PickTtlMs()],
        3 when random.OneIn(2) => ["SET", key, "text", "PX", PickTtlMs()],
        3 => ["PERSIST", key],
        4 => ["RENAME", key, PickKey()],
        5 or 6 => ["COPY", key, PickKey(), "DB", $"{PickDatabase()}", "REPLACE"],
        7 => ["MOVE", key, $"{random.Pick(databases)}"],
        8 when Payload is not null => ["RESTORE", key, random.Pick("0", PickTtlMs()), Payload, "REPLACE"],
        _ => ["DUMP", key],
    };

    private string[] PickIndexWrite(string index)
    {
        var isJson = index == "objects";
        string[] source = ["ON", isJson ? "JSON" : "HASH"];
        string[] prefixes = index == "wide" ? [] : ["PREFIX", "2", "a:", random.Pick("b:", "b:", "a:1")];
        string[] fields = ["n", .. OptionalFields.Where(_ => !random.OneIn(3))];
        return random.Next(16) switch
        {
            0 => ["FT.DROPINDEX", index],
            1 when index != "wide" => ["FT.DROPINDEX", index, "DD"],
            2 => ["FT.ALIASUPDATE", Alias, index],
            < 7 => ["FT.ALTER", index, "SCHEMA", "ADD", .. Define(random.Pick(OptionalFields))],
            _ => ["FT.CREATE", index, .. source, .. prefixes, "SCHEMA", .. fields.SelectMany(Define)],
        };

        string[] Define(string field)
        {
            var type = field switch
            {
                "color" => random.Pick("TAG", "TAG SORTABLE", "TAG INDEXMISSING"),
                "body" => "TEXT",
                "v" => $"VECTOR {random.Pick("FLAT", "HNSW")} 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
                _ => random.Pick("NUMERIC", "NUMERIC SORTABLE"),
            };
            return (isJson ? $"$.{field} AS {field} {type}" : $"{field} {type}").Split(' ');
        }
    }
}
