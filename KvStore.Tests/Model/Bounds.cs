namespace KvStore.Tests.Model;

/// <summary>The limits that make the model finite.</summary>
/// <param name="Nodes">The nodes that exist, members or not.</param>
/// <param name="Voters">The size of the cluster at bootstrap.</param>
/// <param name="Terms">The successful elections.</param>
/// <param name="Changes">The requests to add or remove a member.</param>
/// <param name="Wipes">The stores that are replaced by empty ones.</param>
/// <param name="Writes">The entries of clients. Each term's first entry also acts as one.</param>
public sealed record Bounds(int Nodes, int Voters, int Terms, int Changes, int Wipes = 0, int Writes = 0)
{
    public override string ToString() =>
        $"nodes {Nodes}, voters {Voters}, terms {Terms}, changes {Changes}, wipes {Wipes}, writes {Writes}";
}
