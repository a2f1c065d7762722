using System.Runtime.InteropServices;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks.Search;

/// <summary>KvStore, or Redis with RediSearch 1, which has no vectors and takes documents through a command.</summary>
internal sealed class RedisSearchStore(LocalCluster cluster) : ISearchStore
{
    private const int LoadConnections = 4;
    private const int CommandsPerPipeline = 200;

    private readonly RespConnection _connection = new(cluster.RedisEndPoint, TimeSpan.FromMinutes(2));

    public LocalCluster Cluster => cluster;

    public bool HasVectors => IsKvStore;

    private bool IsKvStore => cluster is KvStoreCluster; // Otherwise it is RediSearch 1, which has other commands.

    public ISearchStore Connect() => new RedisSearchStore(cluster);

    public void LoadProducts(SearchData data)
    {
        var keys = IsKvStore ? "PREFIX 1 product: " : "";
        Execute($"FT.CREATE products {keys}SCHEMA category TAG price NUMERIC SORTABLE title TEXT".Split(' '));
        Load(data.ProductCount, number => CreateWrite(number, SearchData.CreateProduct(number), isIndexed: true));
    }

    public void LoadVectors(SearchData data)
    {
        Execute((
            "FT.CREATE vectors PREFIX 1 vector: SCHEMA of10 TAG of100 TAG embedding VECTOR HNSW 10 TYPE FLOAT32 "
            + $"DIM {SearchData.Dimensions} DISTANCE_METRIC COSINE M 16 EF_CONSTRUCTION 64").Split(' '));
        Load(data.Vectors.Length, number =>
        [
            "HSET", $"vector:{number}",
            "of10", $"{number % 10}", "of100", $"{number % 100}", "embedding", Encode(data.Vectors[number]),
        ]);
        FindNearest(new(data.Vectors[0], Groups: 1, Group: 0), ef: 10);
        while (Execute("FT.INFO", "vectors") is var info && info[info.IndexOf("+unlinked_vectors") + 1] != ":0")
        {
            Thread.Sleep(200);
        }
    }

    public void Write(int number, SearchData.Product product, bool isIndexed) =>
        Execute(CreateWrite(number, product, isIndexed));

    public void Find(ProductQuery query) => Execute(["FT.SEARCH", "products", .. query.Search]);

    public int Count(ProductQuery query) =>
        int.Parse(Execute(["FT.SEARCH", "products", .. query.Search])[0].AsSpan(1), CultureInfo.InvariantCulture);

    public int[] FindNearest(SearchData.NearestQuery query, int ef)
    {
        var filter = query.Groups == 1 ? "*" : $"@of{query.Groups}:{{{query.Group}}}";
        var reply = Execute(
            "FT.SEARCH", "vectors", $"{filter}=>[KNN 10 @embedding $v EF_RUNTIME {ef}]",
            "NOCONTENT", "PARAMS", "2", "v", Encode(query.Vector), "DIALECT", "2");
        return [.. reply.Skip(1).Select(key => int.Parse(key.AsSpan("vector:".Length), CultureInfo.InvariantCulture))];
    }

    public void Dispose() => _connection.Dispose();

    private static string Encode(float[] vector) => Encoding.Latin1.GetString(MemoryMarshal.AsBytes(vector.AsSpan()));

    private static List<string> Check(List<string> reply) =>
        reply.Find(text => text.StartsWith('-')) is { } error ? throw new AnalysisException(error) : reply;

    // After a restart, Redis refuses commands until it has read its log.
    private List<string> Execute(params string[] command)
    {
        List<string> reply;
        while ((reply = _connection.Execute(command))[0].StartsWith("-LOADING", StringComparison.Ordinal))
        {
            Thread.Sleep(20);
        }

        return Check(reply);
    }

    private string[] CreateWrite(int number, SearchData.Product product, bool isIndexed)
    {
        string[] fields = ["category", product.Category, "price", $"{product.Price}", "title", product.Title];
        return !isIndexed ? ["HSET", $"twin:{number}", .. fields]
            : IsKvStore ? ["HSET", $"product:{number}", .. fields]
            : ["FT.ADD", "products", $"product:{number}", "1", "REPLACE", "FIELDS", .. fields];
    }

    private void Load(int count, Func<int, string[]> createCommand) => Parallel.For(0, LoadConnections, part =>
    {
        using var loader = new RedisSearchStore(cluster);
        foreach (var numbers in Enumerable.Range(0, count).Chunk(CommandsPerPipeline).Where(IsOwn))
        {
            Check(loader._connection.ExecutePipeline([.. numbers.Select(createCommand)]));
        }

        bool IsOwn(int[] numbers, int position) => position % LoadConnections == part;
    });
}
