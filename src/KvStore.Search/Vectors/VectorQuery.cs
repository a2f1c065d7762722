namespace KvStore.Search;

/// <summary>A search for the nearest vectors, or for all within a distance.</summary>
/// <param name="Vector">From <see cref="VectorSpace.Prepare"/>.</param>
internal sealed record VectorQuery(Field Field, byte[] Vector)
{
    public VectorSpace Space => Field.Space!;

    /// <summary>How many are wanted; null for all within the <see cref="Radius"/>.</summary>
    public int? Count { get; init; }

    public double Radius { get; init; } = double.PositiveInfinity;

    /// <summary>The documents to choose from; null for all.</summary>
    public IKeyFilter? Filter { get; init; }

    /// <inheritdoc cref="VectorSpace.EfRuntime"/>
    public int EfRuntime { get; set; } = Field.Space!.EfRuntime;

    /// <inheritdoc cref="VectorSpace.Epsilon"/>
    public double Epsilon { get; set; } = Field.Space!.Epsilon;

    /// <summary>Whether the graph must not be used.</summary>
    public bool IsExact { get; set; }

    /// <summary>The name under which the results have their distances; null if they have none.</summary>
    public string? DistanceName { get; set; }
}
