-- The statement that brings the names in the comment of the publication $1 up to date, if they are not and the role
-- owns it. Each line has an OID and a name:
--   * A published table has a line with its present name. The line goes once no table has that name.
--   * A name that the operator has chosen also has a line with the OID 0, which stays. $5 are the tables of --table.
-- Both go when an administrator unpublishes the table. The tables $2 were put aside under the names $3.$4.
with own as (select *, obj_description(oid, 'pg_publication') as remark from pg_publication where pubname = $1),
stored as (
    select split_part(entry, ' ', 1) as id, substr(entry, strpos(entry, ' ') + 1) as name
    from own, string_to_table(remark, chr(10)) as entry),
tables as (
    select oid, oid::text as id, relkind, relispartition,
        to_json(format('%s.%I', relnamespace::regnamespace, relname))::text as name
    from pg_class where relkind in ('r', 'p')),
members as (
    select t.* from tables t join pg_publication_rel on prrelid = t.oid join pg_publication p on p.oid = prpubid
    where not relispartition and (pubname = $1 or pubname = $1 || '_notes' and relkind = 'p')),
unpublished as (
    select name from stored join tables using (id, name) where not relispartition except select name from members),
chosen as (select name from members where oid = any($5) union select name from stored where id = '0'),
aside as (
    select oid::text as id, to_json(format('%I.%I', nspname, relname))::text as name
    from unnest($2, $3, $4) as t (oid, nspname, relname)),
entries as (
    select id, name from members
    union select '0', name from chosen
    union select id, name from stored where name in (select name from tables except select name from members)
    except select id, name from aside where name not in (select name from chosen))
select format('comment on publication %I is %L', pubname, wanted)
from own, (select string_agg(concat(id, ' ', name), chr(10) order by id, name) as wanted
    from entries where name not in (select name from unpublished)) as w
where wanted is distinct from remark and pg_has_role(pubowner, 'usage')
