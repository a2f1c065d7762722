using KvStore.Analysis.Common;
using Npgsql;
using Pgvector;

namespace KvStore.Benchmarks.Search;

/// <summary>PostgreSQL with pgvector, through prepared statements.</summary>
internal sealed class PostgresSearchStore : ISearchStore
{
    private readonly PostgresServer _server;
    private readonly NpgsqlDataSource _source;
    private int _ef;

    public PostgresSearchStore(PostgresServer server)
    {
        var builder = new NpgsqlDataSourceBuilder(
            $"{server.ConnectionString};Max Auto Prepare=32;Command Timeout=0;No Reset On Close=true");
        builder.UseVector();
        _server = server;
        _source = builder.Build();
    }

    public LocalCluster Cluster => _server;

    public bool HasVectors => true;

    private NpgsqlConnection Connection => field ??= _source.OpenConnection();

    public ISearchStore Connect() => new PostgresSearchStore(_server);

    // PostgreSQL loads fastest if the indexes are created afterwards.
    public void LoadProducts(SearchData data)
    {
        const string Columns = "id int PRIMARY KEY, category text, price float8, title text";
        Execute($"""
            CREATE TABLE products (
                {Columns}, words tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED);
            CREATE TABLE twins ({Columns});
            """);
        Copy("products (id, category, price, title)", data.ProductCount, number =>
        {
            var product = SearchData.CreateProduct(number);
            return [number, product.Category, product.Price, product.Title];
        });
        Execute("""
            CREATE INDEX ON products (category, price);
            CREATE INDEX ON products (price);
            CREATE INDEX ON products USING gin (words);
            """);
        Execute("VACUUM ANALYZE products");
    }

    public void LoadVectors(SearchData data)
    {
        Execute($"""
            CREATE EXTENSION vector;
            CREATE TABLE vectors (id int PRIMARY KEY, of10 int, of100 int, embedding vector({SearchData.Dimensions}));
            """);
        Connection.ReloadTypes();
        Copy("vectors", data.Vectors.Length, number =>
            [number, number % 10, number % 100, new Vector(data.Vectors[number])]);
        Execute("""
            CREATE INDEX ON vectors (of10);
            CREATE INDEX ON vectors (of100);
            CREATE INDEX ON vectors USING hnsw (embedding vector_cosine_ops) WITH (m = 16, ef_construction = 64);
            """);
        Execute("VACUUM ANALYZE vectors");
        Execute("CHECKPOINT");
    }

    public void Write(int number, SearchData.Product product, bool isIndexed) => Query(
        $"INSERT INTO {(isIndexed ? "products" : "twins")} (id, category, price, title) VALUES ($1, $2, $3, $4) "
            + "ON CONFLICT (id) DO UPDATE SET category = $2, price = $3, title = $4",
        [number, product.Category, product.Price, product.Title]);

    public void Find(ProductQuery query) =>
        Query($"SELECT id, category, price, title FROM products WHERE {query.Sql} LIMIT 10", query.Parameters);

    public int Count(ProductQuery query) =>
        Query($"SELECT id FROM products WHERE {query.Sql}", query.Parameters).Length;

    public int[] FindNearest(SearchData.NearestQuery query, int ef)
    {
        if (ef != _ef)
        {
            Execute($"SET hnsw.ef_search = {ef}; SET hnsw.iterative_scan = relaxed_order");
            _ef = ef;
        }

        const string Order = "ORDER BY embedding <=> $1 LIMIT 10";
        var vector = new Vector(query.Vector);
        return query.Groups == 1
            ? Query($"SELECT id FROM vectors {Order}", [vector])
            : Query($"SELECT id FROM vectors WHERE of{query.Groups} = $2 {Order}", [vector, query.Group]);
    }

    public void Dispose()
    {
        Connection.Dispose();
        _source.Dispose();
    }

    private void Execute(string sql) => Query(sql, []);

    // Returns the first column.
    private int[] Query(string sql, object[] parameters)
    {
        using var command = new NpgsqlCommand(sql, Connection);
        Array.ForEach(parameters, value => command.Parameters.AddWithValue(value));
        using var reader = command.ExecuteReader();
        var values = new object[reader.FieldCount];
        var ids = new List<int>();
        while (reader.Read())
        {
            reader.GetValues(values);
            ids.Add((int)values[0]);
        }

        return [.. ids];
    }

    private void Copy(string table, int count, Func<int, object[]> createRow)
    {
        using var import = Connection.BeginBinaryImport($"COPY {table} FROM STDIN (FORMAT BINARY)");
        for (var number = 0; number < count; number++)
        {
            import.WriteRow(createRow(number));
        }

        import.Complete();
    }
}
