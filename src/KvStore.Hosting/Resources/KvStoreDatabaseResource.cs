namespace Aspire.Hosting.ApplicationModel;

/// <summary>One of the numbered databases of a KvStore cluster, with a connection string that selects it.</summary>
[AspireExport(ExposeProperties = true)]
public sealed class KvStoreDatabaseResource
    : Resource, IResourceWithParent<KvStoreResource>, IResourceWithConnectionString
{
    internal KvStoreDatabaseResource(string name, KvStoreResource parent, int number)
        : base(name)
    {
        Parent = parent;
        Number = number;
    }

    /// <summary>The cluster.</summary>
    public KvStoreResource Parent { get; }

    /// <summary>The database's number, as in Redis's <c>SELECT</c>.</summary>
    public int Number { get; }

    /// <summary>The URI of the database: <c>redis://:password@host:port/1</c>.</summary>
    public ReferenceExpression UriExpression => Parent.CreateUri(Parent.PrimaryEndpoint, user: "", $"/{NumberText}");

    /// <summary>The cluster's connection string, followed by <c>defaultDatabase=1</c>.</summary>
    public ReferenceExpression ConnectionStringExpression =>
        ReferenceExpression.Create($"{Parent},defaultDatabase={NumberText}");

    /// <summary>The URI of the database on the reader endpoint: <c>redis://:password@host:port/1</c>.</summary>
    public ReferenceExpression ReaderUriExpression =>
        Parent.CreateUri(Parent.ReaderEndpoint, user: "", $"/{NumberText}");

    /// <summary>The reader endpoint's connection string, followed by <c>defaultDatabase=1</c>.</summary>
    public ReferenceExpression ReaderConnectionStringExpression =>
        Parent.CreateReaderConnectionString($",defaultDatabase={NumberText}");

    private string NumberText => Number.ToString(CultureInfo.InvariantCulture);

    // The HTTP API selects a database per request, so its URI would lead to database 0.
    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties() =>
    [
        .. ((IResourceWithConnectionString)Parent).GetConnectionProperties()
            .Where(property => property.Key is not ("Uri" or "HttpUri" or "ReaderUri")),
        new("Database", ReferenceExpression.Create($"{NumberText}")),
        new("Uri", UriExpression),
        new("ReaderUri", ReaderUriExpression),
    ];
}
