-- The tables of shop.py, with the accounts of users.csv.
CREATE EXTENSION pgcrypto;
CREATE TABLE accounts (name text PRIMARY KEY, password text NOT NULL);
\copy accounts FROM 'users.csv' CSV HEADER
UPDATE accounts SET password = crypt(password, gen_salt('bf'));
CREATE TABLE items (id bigserial PRIMARY KEY, owner text REFERENCES accounts, sku uuid NOT NULL, title text NOT NULL);
CHECKPOINT;
