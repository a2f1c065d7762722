using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Search;

/// <summary>A store that can be searched. An instance is one connection to it.</summary>
internal interface ISearchStore : IDisposable
{
    LocalCluster Cluster { get; }

    bool HasVectors { get; }

    /// <summary>Returns another connection.</summary>
    ISearchStore Connect();

    /// <summary>Stores the products, with indexes on their category, price and title.</summary>
    void LoadProducts(SearchData data);

    /// <summary>Stores the vectors, and waits until their graph is complete.</summary>
    void LoadVectors(SearchData data);

    /// <summary>Replaces a product, or its twin that no index covers.</summary>
    void Write(int number, SearchData.Product product, bool isIndexed);

    /// <summary>Reads the first ten matches whole.</summary>
    void Find(ProductQuery query);

    /// <summary>Counts all matches.</summary>
    int Count(ProductQuery query);

    /// <summary>Returns the numbers of the ten nearest vectors.</summary>
    /// <param name="ef">The number of candidates that the search of the graph keeps.</param>
    int[] FindNearest(SearchData.NearestQuery query, int ef);
}
