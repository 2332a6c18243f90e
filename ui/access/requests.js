// The requests below /api/v1/acl.

import {change, query, read} from '../api.js';

/** @import {AclDenials, AclExplanation, AclPolicy, AclState, AclUsers, NewUser, PolicyRequest, UserSettings} from '../api-types.js' */

/** @param {string} name */
const user = (name) => `acl/users/${encodeURIComponent(name)}`;

/** @returns {Promise<AclState>} */
export const state = () => read('acl');

/** @returns {Promise<AclUsers>} */
export const users = () => read('acl/users');

/** @returns {Promise<AclDenials>} */
export const denials = () => read('acl/denials');

export const clearDenials = () => change('DELETE', 'acl/denials');

/** @param {Record<string, string>} question @returns {Promise<AclExplanation>} */
export const explain = (question) => read(`acl/explain?${query(question)}`);

/** @param {NewUser} request */
export const createUser = (request) => change('POST', 'acl/users', request);

/** @param {string} name @param {UserSettings} request */
export const updateUser = (name, request) => change('PUT', user(name), request);

/** @param {string} name */
export const deleteUser = (name) => change('DELETE', user(name));

/** @param {string} name @param {PolicyRequest} policy */
export const putPolicy = (name, {resource, actions, decision, source_ips, policy_type}) =>
  change('POST', `${user(name)}/policies`, {policies: [{resource, actions, decision, source_ips, policy_type}]});

/** @param {string} name @param {AclPolicy} policy */
export const deletePolicy = (name, {resource, policy_type}) => change('DELETE', `${user(name)}/policies?${query({resource, policy_type})}`);
